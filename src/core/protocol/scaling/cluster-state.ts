/** Builds the planner's view of a cluster, from the controller's metadata or from the responses to a client. */

import { domainOf, type Host, type PlacedPartition } from './layout.ts';
import { DISK_PERCENT_MAX } from './operation.ts';

/** A disk that other programs have filled beyond the ceiling may still hold logs of this share of its free space. */
const FREE_SHARE_MAX = 0.1;

/** A node's response to DescribeLogDirs. */
export interface DiskReport {
  /** Undefined if the node cannot measure its volume. */
  readonly space:
    | { readonly totalBytes: number; readonly usableBytes: number; readonly trashBytes?: number | undefined }
    | undefined;
  /** The size of each log, by topic and partition. */
  readonly logs: ReadonlyMap<string, ReadonlyMap<number, number>>;
}

export interface ObservedNode extends Pick<Host, 'id' | 'rack' | 'machine'> {
  readonly isDown: boolean;
  readonly isCordoned: boolean;
  readonly isDegraded: boolean;
  readonly isDiskFull?: boolean;
  /** Undefined if the node has not responded. */
  readonly report: DiskReport | undefined;
}

export interface ObservedTopic {
  readonly name: string;
  readonly queue: string | undefined;
  readonly partitions: readonly {
    readonly partition: number;
    /** The replicas that remain after the move in progress, if there is one. */
    readonly target: readonly number[];
    /** The replicas before that move. */
    readonly original: readonly number[] | undefined;
    readonly isr: readonly number[];
    readonly leader: number | undefined;
  }[];
}

export interface Placement {
  readonly hosts: readonly Host[];
  /** Moves in progress count as complete, so that a plan does not move the same partition twice. */
  readonly partitions: readonly PlacedPartition[];
}

export interface ClusterState extends Placement {
  readonly voters: readonly number[];
  /** The `min.insync.replicas` of each topic. */
  readonly minIsrs: ReadonlyMap<string, number>;
  /** What each running node would give a new topic if it were the controller. An unset `minIsr` follows the factor. */
  readonly defaults: readonly { readonly factor: number; readonly minIsr: number | undefined }[];
  /** The nodes whose replicas are due to be replaced. */
  readonly dead?: readonly number[];
}

/** The topics that a restore stages, and the deleted ones that a standby keeps, begin with a tilde. */
export const isHiddenTopic = (name: string): boolean => name.startsWith('~');

export function placementOf(
  nodes: readonly ObservedNode[],
  topics: readonly ObservedTopic[],
  diskPercentMax: number | null = null,
): Placement {
  const reports = new Map(nodes.map(({ id, report }) => [id, report]));
  const tracked = new Set(topics.flatMap(({ name, queue }) => (name === `${queue}.status` ? queue : [])));
  /** The bytes that each node has yet to receive for the replicas that are assigned to it. */
  const owed = new Map<number, number>();
  const partitions = topics.flatMap(({ name: topic, queue, partitions }) =>
    partitions.map(({ partition, target, original, isr, leader }): PlacedPartition => {
      const sizeOn = (id = -1) => reports.get(id)?.logs.get(topic)?.get(partition);
      const sizeBytes = sizeOn(leader) ?? Math.max(...(original ?? target).map((id) => sizeOn(id) ?? 0));
      let lackingBytes = 0;
      for (const id of target) {
        const bytes = Math.max(0, sizeBytes - (sizeOn(id) ?? 0));
        owed.set(id, (owed.get(id) ?? 0) + bytes);
        if (original && !original.includes(id) && !isr.includes(id)) lackingBytes += bytes;
      }
      return {
        topic,
        partition,
        replicas: target,
        sizeBytes,
        queue,
        ownsQueue: partition === 0 && topic === (tracked.has(queue) ? `${queue}.status` : queue),
        priorityOf: topic === `${queue}.high` || topic === `${queue}.low` ? queue : undefined,
        isOffline: leader === undefined,
        isr,
        original,
        removing: original?.filter((id) => !target.includes(id)),
        lackingBytes,
      };
    }),
  );
  const known = new Set(topics.map(({ name }) => name));
  const hosts = nodes.map((node): Host => {
    const { report, ...host } = node;
    return {
      ...host,
      acceptsReplicas: !node.isDown && !node.isCordoned,
      isSilent: !node.isDown && !report,
      disk: diskOf(node, nodes, owed, (diskPercentMax ?? DISK_PERCENT_MAX) / 100),
      unknownTopics: [...(report?.logs.keys() ?? [])].filter((name) => !known.has(name)),
    };
  });
  return { hosts, partitions };
}

/** Nodes of one machine whose volumes have the same size are assumed to share one. */
const volumeOf = (node: ObservedNode): string =>
  `${domainOf(node).machine} ${node.report?.space?.totalBytes}`;

function diskOf(
  node: ObservedNode,
  nodes: readonly ObservedNode[],
  owed: ReadonlyMap<number, number>,
  ceiling: number,
): Host['disk'] {
  if (!node.report?.space) return undefined;
  const { totalBytes, usableBytes } = node.report.space;
  const volume = volumeOf(node);
  let logBytes = 0;
  let owedBytes = 0;
  let trashBytes = 0;
  for (const { id, report } of nodes.filter((other) => volumeOf(other) === volume)) {
    trashBytes += report?.space?.trashBytes ?? 0;
    owedBytes += owed.get(id) ?? 0;
    for (const sizes of report?.logs.values() ?? []) for (const bytes of sizes.values()) logBytes += bytes;
  }
  const spareBelow = (share: number): number =>
    Math.max(usableBytes - totalBytes * (1 - share), usableBytes * FREE_SHARE_MAX - logBytes);
  const spareBytes = spareBelow(ceiling);
  const highCeiling = Math.max(ceiling, DISK_PERCENT_MAX / 100);
  return {
    volume,
    roomBytes: Math.floor(spareBytes - owedBytes),
    replacementRoomBytes: Math.floor(spareBelow(highCeiling) - owedBytes),
    excessBytes: Math.max(0, Math.ceil(owedBytes - spareBytes - trashBytes)),
    trashBytes,
    isNearlyFull: spareBelow(highCeiling) < 0 && usableBytes < (totalBytes * (1 - highCeiling)) / 2,
  };
}
