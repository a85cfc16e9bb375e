import pg from 'pg';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { type Odradek, string, text } from '../../../src/client/node.ts';
import type { SourceStatus } from '../../../src/connectors/runtime/status.ts';
import { endOffsets } from '../../../src/connectors/runtime/topic-offsets.ts';
import {
  type RunningSource,
  removeSource,
  type SourceConfig,
  source,
} from '../../../src/connectors/sources/index.ts';
import { lsnOf } from '../../../src/connectors/sources/postgres/pgoutput.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import type { Position, TableState } from '../../../src/connectors/sources/state.ts';
import { StateStore } from '../../../src/connectors/sources/state-store.ts';
import { PrometheusMeter } from '../../../src/core/platform/metrics/prometheus.ts';
import type { Logger } from '../../../src/core/platform/ports.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { type ClusterOptions, startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { Postgres } from '../../counterparts/postgres.ts';

interface Read {
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: Record<string, string | null>;
}

/** Returns the committed records of a topic. */
export async function readTopic(client: Odradek, topic: string): Promise<Read[]> {
  const records: Read[] = [];
  for (const [partition, end] of (await endOffsets(client, topic)).entries()) {
    await using consumer = client.consumer({
      key: string,
      value: string,
      isolationLevel: 'read_committed',
      autoOffsetReset: 'earliest',
    });
    await consumer.assign([{ topic, partition }]);
    while ((await consumer.position({ topic, partition })) < end)
      for (const { key, value, headers } of await consumer.poll(20))
        records.push({
          key,
          value,
          headers: Object.fromEntries(headers.map((each) => [each.key, text(each.value)])),
        });
  }
  return records;
}

interface State {
  readonly position: Position | undefined;
  readonly tables: TableState[];
}

let databases = 0;

/** A database of its own and a source for it, which are cleaned up after the test. */
export class Fixture {
  readonly name = `s${++databases}`;
  readonly slot = `odradek_${this.name}`;
  readonly log: string[] = [];
  readonly meter = new PrometheusMeter(nodeClock);
  readonly postgres: Postgres;
  readonly client: Odradek;
  readonly url: string;
  config: SourceConfig;
  /** Called synchronously for each log line of the source. */
  onLog: (line: string) => void = () => {};
  readonly #running: RunningSource[] = [];

  constructor(postgres: Postgres, client: Odradek, config: Partial<SourceConfig>) {
    this.postgres = postgres;
    this.client = client;
    this.url = postgres.url.replace(/postgres$/, this.name);
    this.config = {
      kind: 'postgres',
      name: this.name,
      url: this.url,
      tables: ['t'],
      format: 'rows',
      partitions: 1,
      ...config,
    };
  }

  /** Without `isShared`, the test stops the server itself, so nothing is removed from it. */
  async create(schema: string, isShared = true): Promise<this> {
    await this.postgres.sql(`CREATE DATABASE ${this.name}`);
    await this.sql(schema);
    onTestFinished(async () => {
      await this.client.close();
      if (isShared) await removeSource({ ...this.config, url: this.url });
    });
    return this;
  }

  sql(statements: string): Promise<string[]> {
    return this.postgres.sql(statements, this.url);
  }

  async connect(): Promise<pg.Client> {
    const connection = new pg.Client(this.url).on('error', () => {});
    await connection.connect();
    onTestFinished(() => connection.end());
    return connection;
  }

  async start(changes: Partial<SourceConfig> = {}): Promise<RunningSource> {
    this.config = { ...this.config, ...changes };
    const write = (fields: { error?: unknown }, message: string): void => {
      this.log.push(`${message} ${JSON.stringify(fields)} ${fields.error ?? ''}`);
      this.onLog(message);
    };
    const logger: Logger = { debug: write, info: write, warn: write, error: write, child: () => logger };
    const running = await source(this.client, this.config, { logger, meter: this.meter });
    this.#running.push(running);
    return running;
  }

  /** Starts the source, and waits for its snapshots. */
  async follow(changes: Partial<SourceConfig> = {}): Promise<RunningSource> {
    const running = await this.start(changes);
    await this.#until((state) => state.tables.every(({ snapshot }) => !snapshot));
    return running;
  }

  async stop(): Promise<void> {
    await Promise.allSettled(this.#running.splice(0).map((each) => each.stop()));
    await expect
      .poll(() => this.sql(`SELECT 1 FROM pg_stat_activity WHERE application_name = '${this.slot}'`))
      .toEqual([]);
  }

  async state(): Promise<State> {
    const store = await StateStore.read({ client: this.client, settings: settingsOf(this.config) });
    return { position: store?.position, tables: store?.tables ?? [] };
  }

  async status(): Promise<SourceStatus> {
    return JSON.parse(
      (await this.client.get(`${this.name}.source-state`, 'status', { value: string }))?.value ?? '',
    );
  }

  /** Waits until exactly these tables are stale, with these causes. */
  async expectStale(causes: Record<string, string>): Promise<SourceStatus['stale']> {
    const read = async () =>
      Object.fromEntries((await this.status()).stale.map(({ table, cause }) => [table, cause]));
    await this.whileRunning(async () => await expect.poll(read).toEqual(causes));
    return (await this.status()).stale;
  }

  /** Fails as soon as the source does. */
  async whileRunning(wait: () => Promise<void>): Promise<void> {
    const failed = this.#running.slice(-1).map(({ done }) => done);
    await Promise.race([wait(), ...failed]).catch((error) => {
      console.log(this.log.slice(-30).join('\n'));
      throw error;
    });
  }

  /** Waits until the snapshots and all earlier commits are in the topics. */
  async caughtUp(): Promise<void> {
    const [end = ''] = await this.sql('SELECT pg_current_wal_flush_lsn()');
    await this.#until(
      ({ position, tables }) =>
        lsnOf(position?.lsn ?? '0/0') >= lsnOf(end) &&
        tables.every(({ snapshot, missing = [] }) => !snapshot && missing.every(({ reason }) => reason)),
    );
  }

  async #until(holds: (state: State) => boolean): Promise<void> {
    const wait = async () =>
      await expect.poll(async () => holds(await this.state()) || this.log.slice(-5)).toBe(true);
    await Promise.race([wait(), ...this.#running.slice(-1).map(({ done }) => done)]);
  }

  async logged(part: string): Promise<void> {
    await expect.poll(() => this.log.join('\n')).toContain(part);
  }

  async records(suffix = 'public.t'): Promise<Read[]> {
    await this.caughtUp();
    return readTopic(this.client, `${this.name}.${suffix}`);
  }

  async entries(suffix?: string): Promise<[string | null, unknown][]> {
    return (await this.records(suffix)).map(({ key, value }) => [key, JSON.parse(value ?? 'null')]);
  }

  /** Waits until a topic in the `rows` format, folded by key, equals PostgreSQL's own JSON of the table. */
  async expectMirror(table = 't', query = `SELECT to_json(r) FROM ${table} r`): Promise<void> {
    await this.caughtUp();
    const rows = (await this.sql(query)).sort();
    const folded = async () => {
      const records = await readTopic(this.client, `${this.name}.public.${table}`);
      return [...new Map(records.map(({ key, value }) => [key, value])).values()].filter(Boolean).sort();
    };
    await this.whileRunning(async () => await expect.poll(folded).toEqual(rows));
  }
}

interface Servers {
  readonly postgres: Postgres;
  readonly cluster: TestCluster;
  fixture(schema: string, config?: Partial<SourceConfig>): Promise<Fixture>;
}

/** Runs PostgreSQL and a cluster for the current suite. */
export function useServers(nodes: 1 | 3 = 1, options: ClusterOptions = {}): Servers {
  let postgres: Postgres;
  let cluster: TestCluster;
  beforeAll(async () => {
    [postgres, cluster] = await Promise.all([Postgres.start(), startCluster({ nodes, ...options })]);
  });
  afterAll(() => Promise.all([postgres.stop(), cluster.stop()]));
  return {
    get postgres() {
      return postgres;
    },
    get cluster() {
      return cluster;
    },
    fixture: (schema, config = {}) => new Fixture(postgres, cluster.client(), config).create(schema),
  };
}

export const PLAIN = 'CREATE TABLE t (id int PRIMARY KEY, n int);';
/** Text that does not compress, so that it is stored out of line. */
export const LARGE = "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 400) i)";

export const failure = (code: string, part: string): object => ({
  code,
  message: expect.stringContaining(part),
});

/** Makes commits wait for a standby that does not exist, if they set `synchronous_commit = on`. Returns their release. */
export async function holdCommits(f: Fixture, standbys = 'absent'): Promise<() => Promise<void>> {
  await f.sql(
    `ALTER DATABASE ${f.name} SET synchronous_commit = local; ALTER SYSTEM SET synchronous_standby_names = ${standbys}; SELECT pg_reload_conf()`,
  );
  // The reload is asynchronous, and commits wait only once the checkpointer has applied it.
  await expect.poll(() => f.sql("SELECT current_setting('synchronous_standby_names') <> ''")).toEqual(['t']);
  await f.sql('CHECKPOINT');
  const release = async () =>
    void (await f.sql('ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()'));
  onTestFinished(release);
  return release;
}
