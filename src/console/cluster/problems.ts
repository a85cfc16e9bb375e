/** Detects cluster problems, and describes each one with a suggested fix. */

import type {
  ClusterDescription,
  LogDirDescription,
  QuorumDescription,
  TopicDescription,
} from '../../client/index.ts';
import { acceptLossCommand, isLost } from '../../core/client/admin/health/partition-health.ts';
import { addressText } from '../../core/platform/text/address.ts';
import { votersLost } from '../../core/protocol/recovery/voter-states.ts';
import { bytes, count, counted, duration } from '../text/format.ts';
import { type StateInputs, statesOf, storedTopics } from './partition-states.ts';

export interface Problem {
  /** A `bad` problem affects clients now, and a `warning` may affect them soon. */
  readonly level: 'bad' | 'warning';
  readonly what: string;
  readonly next: string;
  /** The route of the page with more details, as path segments. */
  readonly at?: readonly string[];
}

/** The known cluster state. Parts that have not loaded yet are undefined. */
export interface Findings extends StateInputs {
  readonly cluster: ClusterDescription;
  readonly topics: readonly TopicDescription[] | undefined;
  readonly quorum: Pick<QuorumDescription, 'leaderId' | 'currentVoters' | 'observers'> | undefined;
  readonly disks: ReadonlyMap<number, readonly LogDirDescription[]> | undefined;
  readonly counts?: ReadonlyMap<number, { readonly total: number }> | undefined;
}

/**
 * The console reports a problem if a quorum voter has not responded for `SILENT_MS_MAX`, or lags by more than
 * `BEHIND_ENTRIES_MAX` metadata log entries. Such a voter cannot be relied on in a controller failover.
 */
const SILENT_MS_MAX = 5_000;
const BEHIND_ENTRIES_MAX = 10_000;
const FREE_SHARE_MIN = 0.1;
const NAMES_MAX = 3;

/** Returns the current problems, most severe first. */
export function problemsOf(findings: Findings): Problem[] {
  const all = [...ofNodes(findings), ...ofPartitions(findings), ...ofDisks(findings), ...ofQuorum(findings)];
  return [...all.filter(({ level }) => level === 'bad'), ...all.filter(({ level }) => level !== 'bad')];
}

function* ofNodes({ cluster, disks, counts }: Findings): Iterable<Problem> {
  if (cluster.controllerId === undefined)
    yield {
      level: 'bad',
      what: 'No controller is elected',
      next: 'Topics, groups and leaders cannot change until a majority of voters is running. Start the nodes that are down.',
    };
  for (const { id, host, port, isFenced, degradation } of cluster.brokers) {
    // `ofDisks` reports a full disk, with the remedy.
    if (disks?.get(id)?.some(({ isFull }) => isFull) && degradation?.endsWith('disk is full.')) continue;
    if (degradation)
      yield {
        level: 'bad',
        what: degradation,
        next: `Node ${id} is degraded: other nodes take over its partitions where they can. It returns by itself once the fault is repaired.`,
      };
    else if (isFenced && counts?.get(id)?.total === 0)
      yield {
        level: 'warning',
        what: `Node ${id} is down`,
        next: `It holds no replicas. Restart it at ${addressText(host, port)}, or remove it: odradek cluster remove ${id}`,
      };
    else if (isFenced)
      yield {
        level: 'bad',
        what: `Node ${id} is down`,
        next: `Leadership moves to other in-sync replicas. Check the node's log for the cause, and restart it at ${addressText(host, port)}.`,
      };
  }
}

function* ofPartitions({ cluster, topics = [], moving, minIsrs }: Findings): Iterable<Problem> {
  const partitions = storedTopics(topics).flatMap((topic) => {
    const states = statesOf(topic, { moving, minIsrs });
    return topic.partitions.map((each, at) => ({
      ...each,
      name: `${topic.name}-${each.partition}`,
      topic: topic.name,
      state: states[at],
    }));
  });
  const lost = partitions.filter(isLost);
  if (lost[0])
    yield {
      level: 'bad',
      what: `${counted(lost.length, 'partition')} lost: ${some(lost)}`,
      next: `The last in-sync replica lost its data. To accept the loss, run: ${acceptLossCommand(lost[0])}`,
      at: ['topics'],
    };
  const offline = partitions.filter((each) => each.leader === undefined && !isLost(each));
  if (offline.length > 0) {
    const holders = [...new Set(offline.flatMap(({ replicas }) => replicas))].sort((a, b) => a - b);
    yield {
      level: 'bad',
      what: `${counted(offline.length, 'partition')} without a leader: ${some(offline)}`,
      next: `These partitions cannot be read or written. Start the nodes that hold them: ${holders.join(', ')}.`,
      at: ['topics'],
    };
  }
  for (const state of ['under-min-isr', 'under-replicated'] as const) {
    const behind = partitions.filter((each) => each.state === state);
    if (behind.length === 0) continue;
    const lagging = behind.flatMap(({ name, replicas, isr }) =>
      replicas.filter((id) => !isr.includes(id) && !moving?.get(name)?.addingReplicas.includes(id)),
    );
    const isWritable = state === 'under-replicated';
    yield {
      level: isWritable ? 'warning' : 'bad',
      what: `${counted(behind.length, 'partition')} ${isWritable ? state : 'below min.insync.replicas'}: ${some(behind)}`,
      next: `${isWritable ? '' : 'These partitions reject writes with acks=all. '}${outlookOf(lagging, cluster)}`,
      at: ['topics'],
    };
  }
}

/** Says when the replicas on these nodes will be in sync again. */
function outlookOf(lagging: readonly number[], { brokers }: ClusterDescription): string {
  const isDown = new Map(brokers.map(({ id, isFenced }) => [id, isFenced]));
  const sorted = [...new Set(lagging)].sort((a, b) => a - b);
  const isDegraded = (id: number) => brokers.some((each) => each.id === id && each.degradation);
  const degraded = sorted.filter(isDegraded).join(', ');
  const down = sorted.filter((id) => !isDegraded(id) && isDown.get(id)).join(', ');
  const slow = sorted.filter((id) => !isDegraded(id) && !isDown.get(id)).join(', ');
  return [
    degraded && `The replicas on node ${degraded} will be in sync again once it has recovered.`,
    down && `The replicas on node ${down} will catch up automatically after a restart.`,
    slow && `Node ${slow} is catching up. If this persists, check its disk and its log.`,
  ]
    .filter(Boolean)
    .join(' ');
}

function* ofDisks({ disks }: Findings): Iterable<Problem> {
  const all = [...(disks ?? [])]
    .flatMap(([id, dirs]) => dirs.map((dir) => ({ id, ...dir })))
    .sort((a, b) => a.id - b.id);
  const left = ({ usableBytes }: LogDirDescription) =>
    usableBytes === undefined ? '' : `, ${bytes(usableBytes)} left`;
  const next =
    'Enlarge the disk, shorten retention.ms of large topics, delete records, or start more nodes and run: odradek cluster scale';
  const full = all.filter(({ isFull }) => isFull);
  if (full[0])
    yield {
      level: 'bad',
      what:
        full.length === 1
          ? `The disk of node ${full[0].id} is full${left(full[0])}`
          : `The disks of nodes ${full.map(({ id }) => id).join(', ')} are full`,
      next: `A full node rejects writes. ${next}`,
    };
  for (const dir of all) {
    const { id, isFull, totalBytes, usableBytes, path } = dir;
    if (!isFull && totalBytes && usableBytes !== undefined && usableBytes / totalBytes < FREE_SHARE_MIN)
      yield { level: 'warning', what: `The disk of node ${id} is almost full${left(dir)} at ${path}`, next };
  }
}

function* ofQuorum({ cluster, quorum }: Findings): Iterable<Problem> {
  if (!quorum) return;
  const down = new Set(cluster.brokers.filter(({ isFenced }) => isFenced).map(({ id }) => id));
  const end = Math.max(...quorum.currentVoters.map(({ logEndOffset }) => logEndOffset));
  for (const { replicaId: id, logEndOffset, lastResponseMsAgo } of quorum.currentVoters) {
    if (id === quorum.leaderId || down.has(id)) continue;
    const entries = end - logEndOffset;
    if (lastResponseMsAgo <= SILENT_MS_MAX && entries <= BEHIND_ENTRIES_MAX) continue;
    const how =
      lastResponseMsAgo > SILENT_MS_MAX
        ? `has not responded for ${duration(lastResponseMsAgo)}`
        : `lags by ${count(entries)} entries`;
    yield {
      level: 'warning',
      what: `Voter ${id} of the metadata quorum ${how}`,
      next: 'If the controller fails, this node cannot help to elect a new one. Check its log, load and network.',
    };
  }
  for (const id of votersLost(quorum))
    yield {
      level: 'warning',
      what: `Node ${id} restarted with a different disk and is not voting`,
      next: `To make it a voter again, run: odradek quorum remove-voter --id ${id}, then odradek quorum add-voter --id ${id}`,
    };
}

function some(partitions: readonly { readonly name: string }[]): string {
  const names = partitions.slice(0, NAMES_MAX).map(({ name }) => name);
  const more = partitions.length - names.length;
  return more > 0 ? `${names.join(', ')} and ${count(more)} more` : names.join(', ');
}
