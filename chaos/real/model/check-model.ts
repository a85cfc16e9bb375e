/**
 * Model-based tests on real processes. fast-check generates commands (kill, pause, isolate, recover, produce,
 * consume, commit) and runs them on a cluster, and `model.ts` checks the results. A failing sequence is
 * shrunk, with a new cluster after each failure.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { runDetails } from '../../plans/run-details.ts';
import { RealCluster } from '../nemesis/real-cluster.ts';
import { commandsOf } from './commands.ts';
import { Model } from './model.ts';
import { Session } from './session.ts';

export interface ModelOptions {
  readonly seed: number;
  readonly runs: number;
  readonly commandsMax: number;
  /** No new run or shrink attempt starts after this time. */
  readonly timeLimitMs: number;
  /** `path` and `replayPath` come from a failure report and replay that failure. */
  readonly path?: string | undefined;
  readonly replayPath?: string | undefined;
}

export interface ModelResult {
  readonly runs: number;
  /** The number of executed commands of each kind. */
  readonly done: ReadonlyMap<string, number>;
  /** The shrunk failure and the command that reproduces it. Undefined if all runs passed. */
  readonly failure: string | undefined;
}

export async function checkModel(o: ModelOptions): Promise<ModelResult> {
  const pool = new Pool();
  const done = new Map<string, number>();
  const property = fc.property(commandsOf(o.commandsMax, o.replayPath), (commands) =>
    pool.use(async (cluster, topic) => {
      const model = new Model(done);
      const session = await Session.open(cluster, model, topic);
      try {
        await fc.asyncModelRun(() => ({ model, real: session }), commands);
        await session.finish();
      } finally {
        await session.close();
      }
    }),
  );
  let failure: string | undefined;
  try {
    const details = await runDetails(property, {
      seed: o.seed,
      numRuns: o.runs,
      plugins: [fc.interruptAfterTimeLimit(o.timeLimitMs)],
      ...(o.path === undefined ? {} : { path: o.path }),
    });
    if (details.failed && details.counterexample) failure = describe(details, pool.dir);
    return { runs: details.numRuns, done, failure };
  } finally {
    await pool.end(failure !== undefined);
  }
}

type Failed = Pick<
  fc.RunDetails<unknown[]>,
  'counterexample' | 'errorInstance' | 'numShrinks' | 'seed' | 'counterexamplePath'
>;

function describe(details: Failed, dir: string | undefined): string {
  const commands = String(details.counterexample?.[0]);
  const replayPath = /replayPath="([^"]*)"/.exec(commands)?.[1] ?? '';
  return [
    `${details.errorInstance}`,
    `after: ${commands}`,
    `(shrunk ${details.numShrinks} times; logs and data of the last try: ${dir})`,
    `repeat it with: make model SEED=${details.seed} RUN_PATH='${details.counterexamplePath}' REPLAY='${replayPath}'`,
  ].join('\n');
}

/** Provides the cluster for each run. It is reused after a passing run and replaced after a failure. */
class Pool {
  #cluster: RealCluster | undefined;
  #running: Promise<void> = Promise.resolve();
  #topics = 0;
  /** The directory of the latest cluster. */
  dir: string | undefined;

  async use(run: (cluster: RealCluster, topic: string) => Promise<void>): Promise<void> {
    const used = this.#use(run);
    // A run that the time limit interrupts continues in the background.
    this.#running = used.catch(() => {});
    await used;
  }

  /** Stops the cluster, after waiting for an interrupted run that may still be starting nodes. */
  async end(keepsFiles: boolean): Promise<void> {
    await this.#running;
    await this.#cluster?.end();
    if (!keepsFiles) this.#removeFiles();
  }

  async #use(run: (cluster: RealCluster, topic: string) => Promise<void>): Promise<void> {
    this.#cluster ??= await this.#start();
    const cluster = this.#cluster;
    try {
      await run(cluster, `topic-${this.#topics++}`);
    } catch (error) {
      this.#cluster = undefined;
      await cluster.end();
      throw error;
    }
  }

  #start(): Promise<RealCluster> {
    this.#removeFiles();
    this.dir = mkdtempSync(join(tmpdir(), 'odradek-model-'));
    return RealCluster.start({ dir: this.dir });
  }

  #removeFiles(): void {
    if (this.dir !== undefined) rmSync(this.dir, { recursive: true, force: true });
  }
}
