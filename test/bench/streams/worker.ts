/** Runs the queries of one library in a process of its own, and reads from /proc what that process costs. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { kafkaClassPath, kafkaVersion } from '../../compat/kafka-jars.ts';

export interface Library {
  readonly name: string;
  /** Starts a process, by default with the heap sizing of its runtime. */
  spawn(heapMebibytes?: number): Worker;
}

interface Status {
  /** The number of records that were late or otherwise ignored. */
  readonly dropped: number;
  readonly activeTasks: number;
  /** The number of standby tasks that are within 1,000 records of the end of their changelog. */
  readonly standbyTasks: number;
}

const TICKS_PER_SECOND = 100;

const odradekIn = (name: string, checkout: string, cluster: LocalCluster): Library => ({
  name,
  spawn: (heap) =>
    new Worker(process.execPath, [
      ...(heap ? [`--max-heap-size=${heap}`] : []),
      join(checkout, 'test/bench/streams/odradek.mjs'),
      `${cluster.bootstrap}`,
    ]),
});

/**
 * Returns Odradek and Kafka Streams. Java is compiled here, so that no measurement includes `javac`.
 * @param baseline A built checkout of Odradek, which replaces Kafka Streams
 */
export function librariesOf(cluster: LocalCluster, dir: string, baseline?: string): Library[] {
  const ours = odradekIn('Odradek', '.', cluster);
  if (baseline) return [ours, odradekIn('Baseline', baseline, cluster)];
  const classPath = `${kafkaClassPath()}:${dir}`;
  execFileSync('javac', ['-proc:none', '-cp', classPath, '-d', dir, 'test/bench/streams/Queries.java']);
  return [
    ours,
    {
      name: `Kafka Streams ${kafkaVersion}`,
      spawn: (heap) =>
        new Worker('java', [
          ...(heap ? [`-Xmx${heap}m`] : []),
          // The serial collector has the least overhead in CPU time and memory.
          '-XX:+UseSerialGC',
          '-XX:-UseDynamicNumberOfCompilerThreads',
          `-Djava.io.tmpdir=${dir}`,
          `--class-path=${classPath}`,
          'Queries',
          cluster.kafkaBootstrap,
          mkdtempSync(join(dir, 'state-')),
        ]),
    },
  ];
}

/** The process responds to each line of its stdin with a `Status`, and exits when stdin closes. */
export class Worker {
  readonly #process;
  readonly #lines: AsyncIterator<string>;
  readonly #kill = () => this.#process.kill('SIGKILL');

  constructor(command: string, args: readonly string[]) {
    this.#process = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#lines = createInterface(this.#process.stdout)[Symbol.asyncIterator]();
    process.on('exit', this.#kill);
    this.#process.on('exit', (code) => {
      process.off('exit', this.#kill);
      if (code !== 0 && !this.#process.killed) throw new Error(`${command} exited with the status ${code}`);
    });
  }

  /** The CPU time of all threads except the JVM's compilers, which a long-running application no longer needs. */
  get cpuSeconds(): number {
    const root = `/proc/${this.#process.pid}`;
    const ticksOf = (stat: string) => {
      const fields = stat.slice(stat.lastIndexOf(')')).split(' ');
      return Number(fields[12]) + Number(fields[13]);
    };
    let ticks = ticksOf(readFileSync(`${root}/stat`, 'utf8'));
    for (const id of readdirSync(`${root}/task`)) {
      try {
        const stat = readFileSync(`${root}/task/${id}/stat`, 'utf8');
        if (stat.includes('CompilerThre')) ticks -= ticksOf(stat);
      } catch {
        // The thread has exited, which compiler threads do not.
      }
    }
    return ticks / TICKS_PER_SECOND;
  }

  get peakMebibytes(): number {
    return (
      Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${this.#process.pid}/status`, 'utf8'))?.[1]) / 1024
    );
  }

  /** Starts an application that writes to the topic named after its `id`. */
  async start(query: string, id: string, input: string, standbys = 0): Promise<void> {
    await this.#request(`start ${query} ${id} ${input} ${standbys}`);
  }

  status(): Promise<Status> {
    return this.#request('status');
  }

  /** Stops the application, and returns its last status. */
  stop(): Promise<Status> {
    return this.#request('stop');
  }

  async exit(): Promise<void> {
    this.#process.stdin.end();
    await once(this.#process, 'exit');
  }

  async kill(): Promise<void> {
    this.#kill();
    await once(this.#process, 'exit');
  }

  async #request(line: string): Promise<Status> {
    this.#process.stdin.write(`${line}\n`);
    const { value } = await this.#lines.next();
    const [dropped, activeTasks, standbyTasks] = `${value}`.split(' ').map(Number);
    if (Number.isNaN(dropped)) throw new Error(`the response to "${line}" was ${value}`);
    return { dropped, activeTasks, standbyTasks };
  }
}
