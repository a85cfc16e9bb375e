/** Runs the views of a case: a source, the instances of an application, a page and a sink, on one node. */

import { vi } from 'vitest';
import { json, OdradekLive, type Table } from '../../../src/client/live/node.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { removeSource, type SourceConfig, source } from '../../../src/connectors/sources/index.ts';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import { streams } from '../../../src/streams/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { PATIENCE } from '../../patience.ts';
import { type Case, type Round, VIEWS } from './cases.ts';
import type { Relation, Row, Rows } from './queries.ts';
import { namesOf } from './schemas.ts';

/** `LOG=1` prints what the parts do. */
const logger = createLogger({ level: process.env.LOG ? 'info' : 'silent' });

type Stop = () => Promise<unknown>;

/** The row is one field, because the sink's table must fit every query. */
export function defineViews(relations: readonly Relation[], read: (table: string) => Rows): void {
  const tables = new Map<string, Rows>();
  const tableOf = (name: string) => tables.get(name) ?? (tables.set(name, read(name)).get(name) as Rows);
  for (const [at, { build }] of relations.entries())
    build(tableOf)
      .map((data) => ({ data }))
      .to(VIEWS[at]);
}

export class Pipeline {
  /** The errors with which parts have stopped. */
  readonly failures: unknown[] = [];
  readonly pages: Table<{ data: Row }>[] = [];
  readonly #cluster: TestCluster;
  readonly #url: string;
  readonly #case: Case;
  readonly #relations: () => readonly Relation[];
  readonly #browser: OdradekLive;
  readonly #admin;
  readonly #instances: Stop[] = [];
  /** The queries of the instance that started last. */
  #deployed: readonly Relation[] = [];
  #stopSource: Stop | undefined;
  #stopSink: Stop | undefined;

  private constructor(cluster: TestCluster, url: string, given: Case, relations: () => readonly Relation[]) {
    this.#cluster = cluster;
    this.#url = url;
    this.#case = given;
    this.#relations = relations;
    this.#admin = this.#client().admin();
    this.#browser = new OdradekLive({ bootstrap: cluster.bootstrap });
  }

  /** Returns a pipeline whose pages are open, and of which nothing else runs yet. */
  static async create(url: string, given: Case, relations: () => readonly Relation[]): Promise<Pipeline> {
    const configs = { 'cleanup.policy': 'compact' };
    const cluster = await startCluster({
      topics: VIEWS.map((name, at) => ({ name, partitions: 1 + at, configs })),
    });
    const pipeline = new Pipeline(cluster, url, given, relations);
    pipeline.pages.push(
      ...VIEWS.map((view) => pipeline.#browser.table(view, { value: json<{ data: Row }>() })),
    );
    await Promise.all(pipeline.pages.map(({ ready }) => ready));
    return pipeline;
  }

  async start(): Promise<void> {
    await this.#startSource();
    await this.#scale(1);
    await this.#startSink();
  }

  async disturb(disturbance: Round['disturbance']): Promise<void> {
    const instances = this.#instances.length;
    switch (disturbance.kind) {
      case 'nothing':
        return;
      case 'restart source':
        await this.#stopSource?.();
        return this.#startSource();
      case 'restart sink':
        await this.#stopSink?.();
        return this.#startSink();
      case 'crash node':
        await this.#cluster.node(1).kill();
        return this.#cluster.node(1).start();
      case 'rescale':
        // The number always changes.
        return this.#scale(disturbance.instances === instances ? (instances % 3) + 1 : disturbance.instances);
      case 'rolling edit':
        for (let left = instances; left > 0; left--) {
          await this.#scale(instances + 1);
          await this.#instances.shift()?.();
        }
        return;
      case 'replace':
        return this.#replace(instances);
      default:
        await this.#scale(0);
        if (disturbance.kind === 'edit and reset') await this.#admin.resetStreamsGroup('views');
        return this.#scale(instances);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#scale(0), this.#stopSource?.(), this.#stopSink?.(), this.#browser.close()]);
    await this.#cluster.stop();
    await removeSource(this.#sourceConfig);
  }

  get #sourceConfig(): SourceConfig {
    const tables = this.#case.tables.map(({ name, key, format, hasTemplate }) => ({
      table: name,
      format,
      ...(hasTemplate && { key: ['owner', ...namesOf(key)].map((column) => `{${column}}`).join('/') }),
    }));
    return { kind: 'postgres', name: 'db', url: this.#url, partitions: this.#case.partitions, tables };
  }

  #client(): Odradek {
    return this.#cluster.client({ logger });
  }

  #watch(client: Odradek, done: Promise<unknown>, stop: () => unknown): Stop {
    const ended = done.catch((error) => this.failures.push(error));
    return () => Promise.allSettled([stop(), ended]).then(() => client.close());
  }

  async #startSource(): Promise<void> {
    const client = this.#client();
    const running = await source(client, this.#sourceConfig, { logger });
    this.#stopSource = this.#watch(client, running.done, () => running.stop());
  }

  async #startSink(): Promise<void> {
    const client = this.#client();
    const config = {
      kind: 'postgres',
      topics: VIEWS,
      group: 'sink',
      mode: 'upsert',
      keyColumn: 'key',
    } as const;
    const running = await sink(client, { ...config, url: this.#url }, { logger });
    this.#stopSink = this.#watch(client, running.done, () => running.stop());
  }

  /**
   * A version cannot drop a repartition topic that has unprocessed records. Correct results do not rule these out,
   * because a change need not affect a result. The previous version then runs again, as the error advises.
   */
  async #replace(instances: number): Promise<void> {
    const previous = this.#deployed;
    const attempt = async () => {
      await this.#scale(0);
      await this.#scale(instances).catch(async (error) => {
        // Any other error stays in `failures`, and fails the test.
        if (!error.message.includes('records that are not processed yet')) return;
        await this.#scale(0);
        this.failures.splice(this.failures.indexOf(error), 1);
        await this.#scale(1, previous);
        throw error;
      });
    };
    await vi.waitFor(attempt, { ...PATIENCE, interval: 2000 });
  }

  async #scale(instances: number, relations = this.#relations()): Promise<void> {
    await Promise.all(this.#instances.splice(instances).map((stop) => stop()));
    while (this.#instances.length < instances) {
      const client = this.#client();
      const app = streams(client, { applicationId: 'views', views: true, consistent: this.#case.consistent });
      this.#deployed = [...relations];
      defineViews(relations, (table) => app.captured<Row>(`db.public.${table}`));
      const isRunning = new Promise((resolve) =>
        app.on('state', ({ state }) => state === 'running' && resolve(true)),
      );
      const done = app.run();
      this.#instances.push(this.#watch(client, done, () => app.close()));
      await Promise.race([isRunning, done]);
    }
  }
}
