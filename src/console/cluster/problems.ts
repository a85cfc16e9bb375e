/** Finds what is wrong with a cluster, and says it in words, with the next step. */

import { votersLost } from '../../client/admin/health/cluster-state.ts';
import { acceptLossCommand, isLost } from '../../client/admin/health/partition-health.ts';
import type { Admin, ClusterDescription, LogDirDescription, TopicDescription } from '../../client/index.ts';
import { addressText } from '../../platform/text/address.ts';
import { bytes, count, counted, duration } from '../text/format.ts';

type Quorum = Awaited<ReturnType<Admin['describeQuorum']>>;

export interface Problem {
  /** `bad` hurts clients now, `warning` may soon. */
  readonly level: 'bad' | 'warning';
  readonly what: string;
  readonly next: string;
  /** Where the console shows more: the segments of its address. */
  readonly at?: readonly string[];
}

/** What is known of a cluster; parts that have not been answered yet are undefined. */
export interface Findings {
  readonly cluster: ClusterDescription;
  readonly topics: readonly TopicDescription[] | undefined;
  readonly quorum: Pick<Quorum, 'leaderId' | 'currentVoters' | 'observers'> | undefined;
  readonly disks: ReadonlyMap<number, readonly LogDirDescription[]> | undefined;
}

/** A voter that is silent for longer, or that lacks more entries, would not help if the leader died. */
const SILENT_MS_MAX = 5_000;
const BEHIND_ENTRIES_MAX = 10_000;
const FREE_SHARE_MIN = 0.1;
const NAMES_MAX = 3;

/** The worst first. */
export function problemsOf(findings: Findings): Problem[] {
  const all = [...ofNodes(findings), ...ofPartitions(findings), ...ofDisks(findings), ...ofQuorum(findings)];
  return [...all.filter(({ level }) => level === 'bad'), ...all.filter(({ level }) => level !== 'bad')];
}

function* ofNodes({ cluster }: Findings): Iterable<Problem> {
  if (cluster.controllerId === undefined)
    yield {
      level: 'bad',
      what: 'No controller is elected',
      next: 'Until most voters run, no topic, group or leader can change. Start the nodes that are down.',
    };
  for (const { id, host, port } of cluster.brokers.filter(({ isFenced }) => isFenced))
    yield {
      level: 'bad',
      what: `Node ${id} is down`,
      next: `Others lead its partitions meanwhile. Start it again at ${addressText(host, port)}; its log says why it ended.`,
    };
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
      next: `They take no records and give none. Start the nodes that hold them: ${holders.join(', ')}.`,
      at: ['topics'],
    };
  }
  const behind = led.filter(({ replicas, isr }) => replicas.some((id) => !isr.includes(id)));
  if (behind.length === 0) return;
  const lagging = new Set(behind.flatMap(({ replicas, isr }) => replicas.filter((id) => !isr.includes(id))));
  const isDown = new Map(cluster.brokers.map(({ id, isFenced }) => [id, isFenced]));
  const sorted = [...lagging].sort((a, b) => a - b);
  const down = sorted.filter((id) => isDown.get(id)).join(', ');
  const slow = sorted.filter((id) => !isDown.get(id)).join(', ');
  yield {
    level: 'warning',
    what: `${counted(behind.length, 'partition')} under-replicated: ${some(behind)}`,
    next: [
      down && `They lack node ${down}, and catch up by themselves once it runs.`,
      slow && `Node ${slow} is catching up. If that does not end, look at its disk and its log.`,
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
          next: `It refuses records. ${next}`,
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
        ? `has not answered for ${duration(lastResponseMsAgo)}`
        : `lacks ${count(entries)} entries`;
    yield {
      level: 'warning',
      what: `Voter ${id} of the metadata quorum ${how}`,
      next: 'If the controller dies now, this node cannot help to replace it. Look at its log, its load and its network.',
    };
  }
  for (const id of votersLost(quorum))
    yield {
      level: 'warning',
      what: `Node ${id} came back with another disk and does not vote`,
      next: `Give it its vote again: odradek quorum remove-voter --id ${id}, then odradek quorum add-voter --id ${id}`,
    };
}

function some(partitions: readonly { readonly name: string }[]): string {
  const names = partitions.slice(0, NAMES_MAX).map(({ name }) => name);
  const more = partitions.length - names.length;
  return more > 0 ? `${names.join(', ')} and ${count(more)} more` : names.join(', ');
}
