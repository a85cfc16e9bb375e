/** One feature on its way through one event. The event calls these steps. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { trace } from '@opentelemetry/api';
import { onTestFinished } from 'vitest';
import { type ClusterOptions, startCluster, type TestCluster } from '../../src/testing/index.ts';
import { PATIENCE } from '../patience.ts';
import type { Application, Feature, Write } from './feature.ts';
import type { Ledger } from './ledger.ts';
import { type Access, Site, textOf } from './site.ts';

/** The items of one step. Features vary their items with periods of up to this length. */
const BATCH = 12;
const WRITE_INTERVAL_MS = 25;
const CHECK_INTERVAL_MS = 150;
/** A known symptom counts once it has lasted this long. Any other problem gets the usual patience. */
const KNOWN_SYMPTOM_MS = 4_000;

export class Cell {
  readonly feature: Feature;
  readonly app: Application;
  readonly ledger: Ledger;
  /** A temporary directory. */
  readonly dir = mkdtempSync(join(tmpdir(), 'odradek-matrix-'));
  readonly #symptoms: readonly RegExp[];
  #access: Access = { bootstrap: '' };
  #operator: Site | undefined;
  #readers: Site | undefined;
  #writer: { readonly site: Site; readonly write: Write } | undefined;

  constructor(feature: Feature, app: Application, ledger: Ledger, symptoms: readonly RegExp[]) {
    this.feature = feature;
    this.app = app;
    this.ledger = ledger;
    this.#symptoms = symptoms;
    onTestFinished(() => rmSync(this.dir, { recursive: true, force: true }));
  }

  /** The process of the operator, who also runs the checks. */
  get operator(): Site {
    this.#operator ??= new Site(this.#access, this.ledger);
    return this.#operator;
  }

  /** Starts a cluster in this process, with the config that the feature requires. `LOG=1` prints its log. */
  async startCluster({
    nodes = 1,
    config,
    ...storage
  }: Pick<ClusterOptions, 'nodes' | 'config' | 'dataDir'> = {}): Promise<TestCluster> {
    const security = { ...this.feature.config?.security, ...config?.security };
    const cluster = await startCluster({
      edition: 2027,
      nodes,
      ...storage,
      config: { ...this.feature.config, ...config, security },
      ...(process.env.LOG && { logger: 'pretty' }),
    });
    onTestFinished(() => cluster.stop());
    return cluster;
  }

  /** Stops the application, and points it at a cluster. */
  async connect(access: Access): Promise<void> {
    await this.close();
    this.#access = access;
  }

  /** Points the address of the running application at another cluster, as a load balancer or DNS does. */
  moveAddress(bootstrap: string): void {
    this.#access = { ...this.#access, bootstrap };
    for (const site of [this.#operator, this.#readers, this.#writer?.site])
      if (site) site.bootstrap = bootstrap;
  }

  /** Processes that start from now on are super users. Running ones keep their credentials. */
  dropCredentials(): void {
    this.#access = { ...this.#access, hasUsers: false };
  }

  /** Sets the feature up in a cluster, starts it, and checks it with its first items. */
  async deploy(access: Access): Promise<void> {
    await this.connect(access);
    await this.app.setUp?.(this.operator);
    await this.startReaders();
    await this.write();
    await this.settle();
  }

  /** Follows the manual after a restore, and continues. */
  async recover(): Promise<void> {
    await this.app.afterRestore?.(this.operator);
    await this.resend();
    await this.startReaders();
    await this.write();
  }

  /** Sends the items again that may be lost, if that is safe. The readers must not finish one meanwhile. */
  async resend(): Promise<void> {
    if (this.feature.isIdempotent) for (const n of this.ledger.itemsThatAre('doubtful')) await this.#write(n);
  }

  async startReaders(): Promise<void> {
    this.#readers = new Site(this.#access, this.ledger);
    await this.app.startReaders?.(this.#readers);
  }

  async stopReaders(): Promise<void> {
    await this.#readers?.close();
    this.#readers = undefined;
  }

  /** The next write starts the writer again. */
  async stopWriter(): Promise<void> {
    await this.#writer?.site.close();
    this.#writer = undefined;
  }

  /** Writes a batch of new items. Without readers, a writer waits for no replies. */
  async write(hasReaders?: boolean): Promise<void> {
    for (let count = 0; count < BATCH; count++) await this.#write(this.ledger.next(), hasReaders);
  }

  /** Writes new items for as long as an action takes. */
  async underLoad<T>(action: () => Promise<T>): Promise<T> {
    let isDone = false;
    const load = (async () => {
      for (; !isDone; await sleep(WRITE_INTERVAL_MS)) await this.#write(this.ledger.next());
    })();
    load.catch(() => {});
    try {
      return await action();
    } finally {
      isDone = true;
      await load;
    }
  }

  /** Waits until the feature's guarantee holds, and otherwise records the problems. */
  async settle(check = (sinceMs: number) => this.app.check(this.operator, sinceMs)): Promise<void> {
    const sinceMs = Date.now();
    const recorded = [...this.ledger.problems];
    const seen = this.#symptoms.filter((symptom) => recorded.some((problem) => symptom.test(problem)));
    for (let [last, changedMs] = ['', sinceMs]; ; await sleep(CHECK_INTERVAL_MS)) {
      const problems = await (async () => check(sinceMs))().catch((error) => [
        `the check failed: ${textOf(error)}`,
      ]);
      const areAll = (symptoms: readonly RegExp[]) =>
        problems.every((problem) => symptoms.some((symptom) => symptom.test(problem)));
      if (`${problems}` !== last) [last, changedMs] = [`${problems}`, Date.now()];
      const isKnown = areAll(this.#symptoms) && Date.now() - changedMs > KNOWN_SYMPTOM_MS;
      if (!areAll(seen) && !isKnown && Date.now() - sinceMs < PATIENCE.timeout) continue;
      for (const problem of problems) this.ledger.problems.add(problem);
      return;
    }
  }

  /** Stops all processes of the application. */
  async close(): Promise<void> {
    await this.stopWriter();
    await this.stopReaders();
    await this.#operator?.close();
    this.#operator = undefined;
  }

  async #write(n: number, hasReaders?: boolean): Promise<void> {
    if (!this.#writer) {
      const site = new Site(this.#access, this.ledger);
      this.#writer = { site, write: async () => {} };
      this.#writer = { site, write: await this.app.startWriter(site) };
    }
    const { write } = this.#writer;
    await trace.getTracer('matrix').startActiveSpan('write', { root: true }, async (span) => {
      await write(n, hasReaders ?? this.#readers !== undefined).catch((error) => {
        throw new Error(`a write failed: ${textOf(error)}`, { cause: error });
      });
      this.ledger.acknowledged(n);
      span.end();
    });
  }
}
