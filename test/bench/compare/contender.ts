import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Certificate } from '../../../src/cli/cluster/certificates.ts';
import type { KafkaTools } from '../../compat/kafka-tools.ts';

/** The nodes of every cluster, and the replicas of every partition. */
export const NODES = 3;

/** A cluster on this machine as one column of the table, with topics as that column has them. */
export interface Contender {
  readonly name: string;
  /** The addresses for Kafka's clients. */
  readonly bootstrap: string;
  /** The processes of its nodes. */
  readonly pids: readonly number[];
  readonly tools: KafkaTools;
  /** The same nodes over TLS, and the configs of a client that trusts them. */
  readonly encrypted: { readonly tools: KafkaTools; readonly props: readonly string[] };
  createTopic(name: string, partitions: number): Promise<void>;
  deleteTopic(name: string): Promise<void>;
  /** Sends SIGKILL to a node. */
  kill(node: number): Promise<void>;
  /** Starts a node that was killed, and waits until the cluster is whole. */
  revive(node: number): Promise<void>;
  /** Starts another cluster of the same kind on empty folders; its creator stops it. */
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

/** Linux counts the CPU time of a process in ticks of a hundredth of a second, whatever its kernel's own are. */
const TICKS_PER_SECOND = 100;

/** CPU seconds that the nodes of a cluster have taken so far. */
export function cpuSeconds({ pids }: Contender): number {
  return pids.reduce((sum, pid) => {
    // The name of the program comes second, in parentheses, and may have spaces. utime and stime are fields 14 and 15.
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ');
    return sum + (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  }, 0);
}

/** Has the system forget the pages of the segments that the nodes have open. */
export function dropCachedSegments({ pids }: Contender): void {
  execFileSync('sync');
  const open = [...pids.map((pid) => `/proc/${pid}/fd`), '-ignore_readdir_race', '-lname', '*.log'];
  execFileSync('find', [...open, '-exec', 'dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';']);
}
