import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { type Consumer, string } from '../../src/client/node.ts';
import { JavaProcess, QUICK_JAVAC } from '../counterparts/java.ts';
import { type CompatCluster, leaderOf, run, startCluster } from './support.ts';

/** The partitions of every topic. */
export const PARTITIONS = [0, 1, 2];
/** The first run fetches the jars. */
const START_TIMEOUT_MS = 300_000;

export interface JobOptions {
  /**
   * A Java source file under test/compat/. It receives the bootstrap servers and a state directory as
   * arguments.
   */
  readonly program: string;
  /** Further arguments of the program. */
  readonly args?: readonly string[];
  readonly classPath: string;
  /** The JDK packages for which the program needs `--add-opens`. */
  readonly opens?: readonly string[];
  /** Topics that the job reads. */
  readonly inputs: readonly string[];
  /** The topic that it writes, with strings as keys and values. */
  readonly output: string;
}

interface InputRecord {
  readonly key?: string;
  readonly value: string;
  readonly timestamp?: number;
}

/** A stream processing job that a test can kill and restart with its saved state. */
export class StreamJob {
  /** The job's committed output, in order within each partition. */
  readonly output: { readonly key: string; readonly value: string }[] = [];
  readonly #cluster: CompatCluster;
  readonly #options: JobOptions;
  readonly #reader: Consumer<string, string>;
  readonly #dir = mkdtempSync(join(tmpdir(), 'odradek-job-'));
  #process: JavaProcess | undefined;
  /** Set if the job exited unexpectedly. */
  #failure: Error | undefined;

  private constructor(cluster: CompatCluster, options: JobOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#reader = cluster.client.consumer({
      key: string,
      value: string,
      isolationLevel: 'read_committed',
      autoOffsetReset: 'earliest',
    });
  }

  /** Compiles a job and creates its topics. It does not run yet. */
  static async create(cluster: CompatCluster, options: JobOptions): Promise<StreamJob> {
    const { inputs, output, classPath, program } = options;
    const topics = [...inputs, output].map((name) => ({ name, partitions: PARTITIONS.length }));
    await cluster.client.admin().createTopics(topics);
    const job = new StreamJob(cluster, options);
    mkdirSync(join(job.#dir, 'state'));
    // Source-file mode would not work, because the engines serialize lambdas and load their classes by name.
    const compiled = await run('javac', [
      ...QUICK_JAVAC,
      ...['-cp', classPath, '-d', join(job.#dir, 'classes')],
      join('test/compat', program),
    ]);
    if (compiled.status !== 0) throw new Error(compiled.stderr);
    await job.#reader.assign(PARTITIONS.map((partition) => ({ topic: output, partition })));
    return job;
  }

  start(): void {
    const { opens = [], classPath, program, args = [] } = this.#options;
    const options = opens.flatMap((name) => ['--add-opens', `java.base/${name}=ALL-UNNAMED`]);
    const main = [`-Djava.io.tmpdir=${this.#dir}`, ...options, basename(program, '.java')];
    const told = [this.#cluster.kafka, join(this.#dir, 'state'), ...args];
    const job = new JavaProcess(`${join(this.#dir, 'classes')}:${classPath}`, [...main, ...told]);
    this.#process = job;
    void job.ended.then((status) => {
      if (this.#process === job)
        this.#failure = new Error(`${program} ended with status ${status}: ${job.log}`);
    });
  }

  /** Stops the job gracefully. */
  async stop(): Promise<void> {
    await this.#end('SIGTERM');
  }

  async kill(): Promise<void> {
    await this.#end('SIGKILL');
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const job = this.#process;
    this.#process = undefined;
    await job?.kill(signal);
  }

  async restart(): Promise<void> {
    await this.kill();
    this.start();
  }

  /** Kills the leader of the first partition of a topic, and starts it again. */
  async restartLeader(topic: string): Promise<void> {
    const node = await leaderOf(this.#cluster, topic);
    await node.end('kill');
    await this.#cluster.local.start(node.id);
  }

  /** Produces records. A plain string becomes a value without a key. */
  async write(topic: string, records: readonly (string | InputRecord)[]): Promise<void> {
    const producer = this.#cluster.client.producer();
    await producer.sendMany(
      records.map((record) => (typeof record === 'string' ? { topic, value: record } : { topic, ...record })),
    );
    await producer.close();
  }

  /**
   * Waits until the job has committed `records` records.
   * @throws Error if the job exits.
   */
  async untilWritten(records: number): Promise<void> {
    await this.until(() => this.output.length >= records);
  }

  /**
   * Reads the job's output until `isDone` returns true.
   * @throws Error if the job exits.
   */
  async until(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      if (this.#failure) throw this.#failure;
      for (const { key, value } of await this.#reader.poll(1000))
        this.output.push({ key: key ?? '', value: value ?? '' });
    }
  }

  /** The values of each key, in their order. */
  valuesByKey(): Map<string, string[]> {
    const values = new Map<string, string[]>();
    for (const { key, value } of this.output) values.set(key, [...(values.get(key) ?? []), value]);
    return values;
  }

  async close(): Promise<void> {
    await this.kill();
    await this.#reader.close();
    rmSync(this.#dir, { recursive: true, force: true, maxRetries: 10 });
  }
}

/** Starts a cluster and a job before the file's tests, and stops both afterwards. */
export function jobBesideCluster(optionsOf: () => JobOptions): {
  readonly cluster: CompatCluster;
  readonly job: StreamJob;
} {
  const started = {} as { cluster: CompatCluster; job: StreamJob };
  beforeAll(async () => {
    const options = optionsOf();
    started.cluster = await startCluster();
    started.job = await StreamJob.create(started.cluster, options);
    started.job.start();
  }, START_TIMEOUT_MS);
  afterAll(async () => {
    await started.job?.close();
    await started.cluster?.stop();
  });
  return started;
}

/** The values that each key must get when every count is written: 1, 2, 3 and so on. */
export function countsOf(keys: readonly string[]): Map<string, string[]> {
  const counts = new Map<string, string[]>();
  for (const key of keys) {
    const before = counts.get(key) ?? [];
    counts.set(key, [...before, `${before.length + 1}`]);
  }
  return counts;
}
