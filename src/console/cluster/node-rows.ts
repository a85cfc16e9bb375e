import type {
  ClusterDescription,
  LogDirDescription,
  QuorumDescription,
  TopicDescription,
} from '../../client/index.ts';
import { addressText } from '../../core/platform/text/address.ts';
import { storedTopics } from './partition-states.ts';

export interface NodeRow {
  readonly id: number;
  readonly address: string;
  readonly rack: string | null;
  readonly isDown: boolean;
  readonly isDegraded: boolean;
  readonly isDiskFull: boolean;
  /** Set if the node accepts no new replicas. It is `drained` once it has none. */
  readonly drain: 'draining' | 'drained' | undefined;
  /** The node's role in the metadata quorum, or undefined if the quorum's state has not loaded. */
  readonly role: 'controller' | 'voter' | 'observer' | undefined;
  /** The number of partitions that the node leads. */
  readonly leads: number;
  readonly replicas: number;
  /** The total size of the node's replicas, or undefined if the node did not respond. */
  readonly logBytes: number | undefined;
  readonly disk: { readonly usedShare: number; readonly freeBytes: number } | undefined;
}

interface Known {
  readonly cluster: ClusterDescription;
  readonly topics: readonly TopicDescription[];
  readonly quorum: Pick<QuorumDescription, 'currentVoters'> | undefined;
  readonly disks: ReadonlyMap<number, readonly LogDirDescription[]> | undefined;
  /** The replicas of each node, including those of topics that the user may not describe. */
  readonly counts?: ReadonlyMap<number, { readonly total: number }> | undefined;
}

/** Returns one row per node, sorted by id. */
export function nodeRows({ cluster, topics, quorum, disks, counts }: Known): NodeRow[] {
  const leads = new Map<number, number>();
  const replicas = new Map<number, number>();
  for (const partition of storedTopics(topics).flatMap(({ partitions }) => partitions)) {
    if (partition.leader !== undefined) leads.set(partition.leader, (leads.get(partition.leader) ?? 0) + 1);
    for (const id of partition.replicas) replicas.set(id, (replicas.get(id) ?? 0) + 1);
  }
  const roleOf = (id: number): NodeRow['role'] => {
    if (id === cluster.controllerId) return 'controller';
    return quorum && (quorum.currentVoters.some(({ replicaId }) => replicaId === id) ? 'voter' : 'observer');
  };
  const rows = cluster.brokers.map(({ id, host, port, rack, isFenced, degradation }): NodeRow => {
    const dirs = disks?.get(id);
    const held = counts?.get(id)?.total ?? replicas.get(id) ?? 0;
    const logBytes = dirs
      ?.flatMap(({ replicas }) => replicas)
      .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const drain = held > 0 || logBytes ? 'draining' : 'drained';
    return {
      id,
      address: addressText(host, port),
      rack,
      isDown: isFenced,
      isDegraded: degradation !== undefined,
      isDiskFull: dirs?.some(({ isFull }) => isFull) ?? false,
      drain: dirs?.some(({ isCordoned }) => isCordoned) ? drain : undefined,
      role: roleOf(id),
      leads: leads.get(id) ?? 0,
      replicas: held,
      logBytes,
      disk: dirs && fullest(dirs),
    };
  });
  return rows.sort((a, b) => a.id - b.id);
}

/** Returns the usage of the fullest volume. */
function fullest(dirs: readonly LogDirDescription[]): NodeRow['disk'] {
  const volumes = dirs.flatMap(({ totalBytes, usableBytes }) =>
    totalBytes && usableBytes !== undefined
      ? [{ usedShare: 1 - usableBytes / totalBytes, freeBytes: usableBytes }]
      : [],
  );
  return volumes.sort((a, b) => b.usedShare - a.usedShare)[0];
}
