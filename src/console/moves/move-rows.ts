/** Derives the progress of the moves from the sizes of their replicas. */

import type {
  ClusterOperation,
  OngoingReassignment,
  PartitionDescription,
  TopicDescription,
} from '../../client/index.ts';
import type { ReplicaLogs } from '../../core/client/admin/health/partition-health.ts';
import { partitionName } from '../../core/client/topic-partition.ts';
import type { NodeRow } from '../cluster/node-rows.ts';

interface Progress {
  readonly copiedBytes: number;
  readonly totalBytes: number;
}

export interface MoveRow extends OngoingReassignment {
  /** Undefined until an old replica has reported its size. */
  readonly progress: Progress | undefined;
  /** Undefined until there are two samples. */
  readonly bytesPerSecond: number | undefined;
  readonly remainingMs: number | undefined;
  /** What keeps the move from finishing, however long it copies. */
  readonly obstacle: string | undefined;
}

/** The sizes of all replicas at one time, and the moves that were in progress. */
export interface Sample {
  readonly atMs: number;
  readonly logs: ReplicaLogs;
  readonly moves: readonly OngoingReassignment[];
}

/** A throttled node copies in bursts, so a rate is the mean over this time. */
const WINDOW_MS = 20_000;

/** Appends a sample, and drops those that the rates no longer need. */
export function withSample(samples: readonly Sample[], sample: Sample): Sample[] {
  const recent = samples.filter(({ atMs }) => atMs < sample.atMs && sample.atMs - atMs <= WINDOW_MS);
  // The time before the first move would lower the rate.
  const first = recent.findIndex(({ moves }) => moves.length > 0);
  return [...(first < 0 ? [] : recent.slice(first)), sample];
}

function progressOf(move: OngoingReassignment, logs: ReplicaLogs | undefined): Progress | undefined {
  const { topic, partition, replicas, addingReplicas } = move;
  const sizeOn = (id: number) => logs?.find(topic, partition, id)?.sizeBytes;
  const sizes = replicas.flatMap((id) => (addingReplicas.includes(id) ? [] : (sizeOn(id) ?? [])));
  if (sizes.length === 0) return undefined;
  const whole = Math.max(...sizes);
  const copiedBytes = addingReplicas.reduce((sum, id) => sum + Math.min(whole, sizeOn(id) ?? 0), 0);
  return { copiedBytes, totalBytes: whole * addingReplicas.length };
}

/** Returns the rates at which the new replicas of the moves grow, and at which they gain on the old ones. */
function speedOf(moves: Iterable<OngoingReassignment>, samples: readonly Sample[]) {
  const [first, last] = [samples[0], samples.at(-1)];
  if (!first || !last || first === last) return undefined;
  let [copied, gained] = [0, 0];
  for (const move of moves) {
    const { topic, partition, addingReplicas } = move;
    const sizeIn = ({ logs }: Sample, id: number) => logs.find(topic, partition, id)?.sizeBytes ?? 0;
    const wholeIn = (sample: Sample) => Math.max(...move.replicas.map((id) => sizeIn(sample, id)));
    const written = Math.max(0, wholeIn(last) - wholeIn(first));
    for (const id of addingReplicas) {
      const grown = Math.max(0, sizeIn(last, id) - sizeIn(first, id));
      copied += grown;
      gained += Math.max(0, grown - written);
    }
  }
  const seconds = (last.atMs - first.atMs) / 1000;
  return { copying: copied / seconds, gaining: gained / seconds };
}

function remainingMsOf(
  progress: Progress | undefined,
  speed: ReturnType<typeof speedOf>,
): number | undefined {
  if (!progress || !speed?.gaining) return undefined;
  return (1000 * (progress.totalBytes - progress.copiedBytes)) / speed.gaining;
}

type NodeStates = readonly Pick<NodeRow, 'id' | 'isDown' | 'isDiskFull' | 'isDegraded'>[];

function obstacleOf(
  { replicas, addingReplicas, removingReplicas }: OngoingReassignment,
  partition: PartitionDescription | undefined,
  nodes: NodeStates,
): string | undefined {
  if (!partition) return undefined;
  if (partition.leader === undefined) return 'The partition has no leader';
  const missing = replicas.filter((id) => !removingReplicas.includes(id) && !partition.isr.includes(id));
  // An old replica matters only once the new ones are in sync.
  const copying = missing.filter((id) => addingReplicas.includes(id));
  const awaited = copying.length > 0 ? copying : missing;
  for (const { id, isDown, isDiskFull, isDegraded } of nodes.filter((node) => awaited.includes(node.id))) {
    if (isDiskFull) return `The disk of node ${id} is full`;
    if (isDegraded) return `Node ${id} is degraded`;
    if (isDown) return `Node ${id} is down`;
  }
  return copying.length === 0 && missing.length > 0 ? `Node ${missing[0]} is out of sync` : undefined;
}

export function moveRows(
  ongoing: readonly OngoingReassignment[],
  samples: readonly Sample[],
  topics: readonly TopicDescription[],
  nodes: NodeStates,
): MoveRow[] {
  const byName = new Map(topics.map(({ name, partitions }) => [name, partitions]));
  return ongoing.map((move) => {
    const partition = byName.get(move.topic)?.find((each) => each.partition === move.partition);
    const obstacle = obstacleOf(move, partition, nodes);
    const progress = progressOf(move, samples.at(-1)?.logs);
    const speed = obstacle ? undefined : speedOf([move], samples);
    return {
      ...move,
      progress,
      bytesPerSecond: speed?.copying,
      remainingMs: remainingMsOf(progress, speed),
      obstacle,
    };
  });
}

/** Replaces the estimates by the controller's measurements, which `odradek cluster status` shows too. */
export function withMeasured(rows: readonly MoveRow[], measured: ClusterOperation['moves']): MoveRow[] {
  const byName = new Map(measured.map((move) => [partitionName(move), move]));
  return rows.map((row) => {
    const move = row.obstacle ? undefined : byName.get(partitionName(row));
    if (!move) return row;
    return {
      ...row,
      progress: move,
      bytesPerSecond: move.bytesPerSec,
      remainingMs: move.remainingMs ?? undefined,
    };
  });
}

export type Total = Pick<MoveRow, 'bytesPerSecond' | 'remainingMs'> & { readonly progress: Progress };

/** Adds up the moves in progress. The rate includes those that have just finished. */
export function totalOf(rows: readonly MoveRow[], samples: readonly Sample[]): Total {
  const sum = (key: keyof Progress) => rows.reduce((all, { progress }) => all + (progress?.[key] ?? 0), 0);
  const progress = { copiedBytes: sum('copiedBytes'), totalBytes: sum('totalBytes') };
  const recent = new Map(samples.flatMap(({ moves }) => moves.map((move) => [partitionName(move), move])));
  const speed = speedOf(recent.values(), samples);
  const isStuck = rows.some(({ obstacle }) => obstacle);
  return {
    progress,
    bytesPerSecond: speed?.copying,
    remainingMs: isStuck ? undefined : remainingMsOf(progress, speed),
  };
}
