import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Certificate } from '../../../src/cli/cluster/certificates.ts';
import type { KafkaTools } from '../../compat/kafka-tools.ts';

/** The cluster size, which is also the replication factor. */
export const NODES = 3;

/** A local cluster together with its topic settings. Each contender is one column of the result table. */
export interface Contender {
  readonly name: string;
  /** The addresses for Kafka's clients. */
  readonly bootstrap: string;
  /** The addresses for Odradek's client. Kafka has none. */
  readonly webSocketBootstrap?: string;
  /** The processes of its nodes. */
  readonly pids: readonly number[];
  readonly tools: KafkaTools;
  /** The same nodes over TLS, and the configs of a client that trusts them. */
  readonly encrypted: { readonly tools: KafkaTools; readonly props: readonly string[] };
  createTopic(name: string, partitions: number): Promise<void>;
  deleteTopic(name: string): Promise<void>;
  /** Sends SIGKILL to a node. */
  kill(node: number): Promise<void>;
  /** Restarts a killed node and waits until it has rejoined the cluster. */
  revive(node: number): Promise<void>;
  /** Starts a new, empty cluster of the same kind. The caller must stop it. */
  another(): Promise<Contender & Stoppable>;
}

/** The configs of a client that trusts nodes with this certificate. */
export const trusting = ({ certFile }: Certificate): string[] => [
  'security.protocol=SSL',
  'ssl.truststore.type=PEM',
  `ssl.truststore.location=${certFile}`,
];

export interface Stoppable {
  stop(): Promise<void>;
}

/** /proc reports CPU time in hundredths of a second, regardless of the kernel's tick rate. */
const TICKS_PER_SECOND = 100;

/** CPU seconds that the nodes of a cluster have taken so far. */
export function cpuSeconds({ pids }: Pick<Contender, 'pids'>): number {
  return pids.reduce((sum, pid) => {
    // The name of the program comes second, in parentheses, and may have spaces. utime and stime are fields 14 and 15.
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ');
    return sum + (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  }, 0);
}

/** Evicts the nodes' open segments from the page cache. */
export function dropCachedSegments({ pids }: Contender): void {
  execFileSync('sync');
  const open = [...pids.map((pid) => `/proc/${pid}/fd`), '-ignore_readdir_race', '-lname', '*.log'];
  execFileSync('find', [...open, '-exec', 'dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';']);
}
