import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { type ConsumerArguments, ConsumerProcess } from './consumer-process.ts';

const NODES = 3;
const LOG_LINES_MAX = 5;
const WARN_LEVEL = 40;

/** Owns the demo's cluster, consumer processes and data directory. `clear` removes them all. */
export class Stage {
  readonly cluster: LocalCluster;
  readonly consumers: ConsumerProcess[] = [];
  readonly #dir: string;

  private constructor(dir: string, cluster: LocalCluster) {
    this.#dir = dir;
    this.cluster = cluster;
  }

  /**
   * Prepares a cluster in a temporary directory on free ports, without starting it. Web pages from
   * `allowedOrigins` may connect to it.
   */
  static async set({ allowedOrigins = [] as readonly string[] } = {}): Promise<Stage> {
    const basePort = await freeBasePort(NODES);
    const dir = mkdtempSync(join(tmpdir(), 'odradek-demo-'));
    return new Stage(dir, LocalCluster.create(dir, { nodes: NODES, basePort, allowedOrigins }));
  }

  startConsumer(options: ConsumerArguments, onFailure: (error: Error) => void): void {
    this.consumers.push(new ConsumerProcess(options, onFailure));
  }

  /** Returns the latest warnings and errors of each node and consumer, for failure reports. */
  recentWarnings(): string[] {
    const ofNodes = this.cluster.nodes.flatMap(({ id, logFile }) => {
      if (!existsSync(logFile)) return [];
      const lines = readFileSync(logFile, 'utf8').trimEnd().split('\n').filter(isWarning);
      return lines.slice(-LOG_LINES_MAX).map((line) => `node ${id}: ${line}`);
    });
    return [
      ...ofNodes,
      ...this.consumers.flatMap(({ name, warnings }) => warnings.map((line) => `${name}: ${line}`)),
    ];
  }

  /** Kills all processes and removes the data. It is synchronous so that it can run in an exit handler. */
  clear(): void {
    for (const consumer of this.consumers) if (!consumer.isStopping) consumer.kill();
    for (const node of this.cluster.nodes) node.signal('SIGKILL');
    rmSync(this.#dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  }
}

function isWarning(line: string): boolean {
  const level = /^\{"level":(\d+)/.exec(line)?.[1];
  return level === undefined || Number(level) >= WARN_LEVEL;
}
