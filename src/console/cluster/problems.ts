/** Detects cluster problems, and describes each one with a suggested fix. */

import { acceptLossCommand, isLost } from '../../client/admin/health/partition-health.ts';
import type {
  ClusterDescription,
  LogDirDescription,
  QuorumDescription,
  TopicDescription,
} from '../../client/index.ts';
import { addressText } from '../../platform/text/address.ts';
import { votersLost } from '../../protocol/recovery/voter-states.ts';
import { bytes, count, counted, duration } from '../text/format.ts';

export interface Problem {
  /** A `bad` problem affects clients now, and a `warning` may affect them soon. */
  readonly level: 'bad' | 'warning';
  readonly what: string;
  readonly next: string;
  /** The route of the page with more details, as path segments. */
  readonly at?: readonly string[];
}

/** The known cluster state. Parts that have not loaded yet are undefined. */
export interface Findings {
  readonly cluster: ClusterDescription;
  readonly topics: readonly TopicDescription[] | undefined;
  readonly quorum: Pick<QuorumDescription, 'leaderId' | 'currentVoters' | 'observers'> | undefined;
  readonly disks: ReadonlyMap<number, readonly LogDirDescription[]> | undefined;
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

function* ofNodes({ cluster }: Findings): Iterable<Problem> {
  if (cluster.controllerId === undefined)
    yield {
      level: 'bad',
      what: 'No controller is elected',
      next: 'Topics, groups and leaders cannot change until a majority of voters is running. Start the nodes that are down.',
    };
  for (const { id, host, port, isFenced, degradation } of cluster.brokers) {
    if (degradation)
      yield {
        level: 'bad',
        what: degradation,
        next: `Node ${id} is degraded: other nodes take over its partitions where they can. It returns by itself once the fault is repaired.`,
      };
    else if (isFenced)
      yield {
        level: 'bad',
        what: `Node ${id} is down`,
        next: `Leadership moves to other in-sync replicas. Check the node's log for the cause, and restart it at ${addressText(host, port)}.`,
      };
  }
}

function* ofPartitions({ cluster, topics = [] }: Findings): Iterable<Problem> {
  const partitions = topics.flatMap(({ name, partitions }) =>
    partitions.map((each) => ({ ...each, name: `${name}-${each.partition}`, topic: name })),
  );
  const lost = partitions.filter(isLost);
  if (lost[0])
    yield {
      level: 'bad',
      what: `${counted(lost.length, 'partition')} lost: ${some(lost)}`,
      next: `The last in-sync replica lost its data. To accept the loss, run: ${acceptLossCommand(lost[0])}`,
      at: ['topics'],
    };
  const [offline, led] = [
    partitions.filter((each) => each.leader === undefined && !isLost(each)),
    partitions.filter(({ leader }) => leader !== undefined),
  ];
  if (offline.length > 0) {
    const holders = [...new Set(offline.flatMap(({ replicas }) => replicas))].sort((a, b) => a - b);
    yield {
      level: 'bad',
      what: `${counted(offline.length, 'partition')} without a leader: ${some(offline)}`,
      next: `These partitions cannot be read or written. Start the nodes that hold them: ${holders.join(', ')}.`,
      at: ['topics'],
    };
  }
  const behind = led.filter(({ replicas, isr }) => replicas.some((id) => !isr.includes(id)));
  if (behind.length === 0) return;
  const lagging = new Set(behind.flatMap(({ replicas, isr }) => replicas.filter((id) => !isr.includes(id))));
  const isDown = new Map(cluster.brokers.map(({ id, isFenced }) => [id, isFenced]));
  const sorted = [...lagging].sort((a, b) => a - b);
  const isDegraded = (id: number) => cluster.brokers.some((each) => each.id === id && each.degradation);
  const degraded = sorted.filter(isDegraded).join(', ');
  const down = sorted.filter((id) => !isDegraded(id) && isDown.get(id)).join(', ');
  const slow = sorted.filter((id) => !isDegraded(id) && !isDown.get(id)).join(', ');
  yield {
    level: 'warning',
    what: `${counted(behind.length, 'partition')} under-replicated: ${some(behind)}`,
    next: [
      degraded && `The replicas on node ${degraded} will be in sync again once it has recovered.`,
      down && `The replicas on node ${down} will catch up automatically after a restart.`,
      slow && `Node ${slow} is catching up. If this persists, check its disk and its log.`,
    ]
      .filter(Boolean)
      .join(' '),
    at: ['topics'],
  };
}

function* ofDisks({ disks }: Findings): Iterable<Problem> {
  for (const [id, dirs] of disks ?? [])
    for (const { isFull, totalBytes, usableBytes, path } of dirs) {
      const free = usableBytes === undefined ? '' : `, ${bytes(usableBytes)} left`;
      const next = `Shorten retention.ms of large topics, delete records, or move partitions away: odradek cluster drain ${id}`;
      if (isFull)
        yield {
          level: 'bad',
          what: `The disk of node ${id} is full${free}`,
          next: `The node rejects writes. ${next}`,
        };
      else if (totalBytes && usableBytes !== undefined && usableBytes / totalBytes < FREE_SHARE_MIN)
        yield { level: 'warning', what: `The disk of node ${id} is almost full${free} at ${path}`, next };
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
