/**
 * Computes what would be lost or stop if one node, machine or rack failed. DescribeRedundancy, the controller's metrics
 * and the clients of older clusters share this pure core.
 */

import { appOfTopic, HTTP_STATE_TOPICS, SCHEMAS_TOPIC } from '../topics/internal-topics.ts';

/** The things that a failure can affect, in the order in which they are reported. */
const KINDS = ['quorum', 'schemas', 'queue', 'application', 'source', 'http', 'topic', 'hidden'] as const;
type Kind = (typeof KINDS)[number];

/** Something that a user knows, which may consist of several topics. The name is empty if a cluster has only one. */
export interface Affected {
  readonly kind: Kind;
  readonly name: string;
  /** The kind `hidden` stands for this many topics that the caller may not describe. It has no name. */
  readonly count?: number;
}

interface Effects {
  /** The failed nodes have the only complete copies of a part of these. They stop, and lose data with the disks. */
  readonly lost: readonly Affected[];
  /** These keep their data, but reject writes until a node returns. */
  readonly stopped: readonly Affected[];
}

export interface FailureImpact extends Effects {
  readonly node: number;
}

/** Nodes that can fail together. */
interface FailureDomain {
  readonly domain: 'machine' | 'rack';
  readonly name: string;
  /** The nodes that are up. */
  readonly nodes: readonly number[];
}

export interface DomainImpact extends FailureDomain, Effects {}

export interface NodeState {
  readonly id: number;
  readonly rack: string | null;
  /** The machine's name within the rack, or null if the node has a machine to itself. */
  readonly machine: string | null;
  readonly isUp: boolean;
  readonly isDrained?: boolean;
  readonly isDegraded?: boolean;
  readonly isDiskFull?: boolean;
}

export interface PartitionState {
  /** Excludes the replicas that a move in progress adds. */
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  /** The eligible leader replicas, if they are known. */
  readonly elr?: readonly number[];
  /** The effective value, which is at most the replication factor. */
  readonly minIsr: number;
  readonly isOffline?: boolean;
  readonly isMoving?: boolean;
}

interface TopicState {
  readonly name: string;
  readonly queue?: string | undefined;
  /** True if the caller may not describe the topic. No result contains its name. */
  readonly isHidden?: boolean;
  readonly partitions: readonly PartitionState[];
}

export interface Redundancy {
  /** All registered nodes, sorted by id. */
  readonly nodes: readonly NodeState[];
  readonly voters: readonly number[];
  /** The voters that lost their disk. They run, but cannot vote. */
  readonly lostVoters?: readonly number[];
  readonly topics: readonly TopicState[];
  isGroup(id: string): boolean;
}

export interface Impacts {
  /** The nodes whose failure would have an impact, sorted by id. */
  readonly impacts: readonly FailureImpact[];
  /** The machines and racks whose failure would do more than that of each of their nodes alone. */
  readonly domainImpacts: readonly DomainImpact[];
}

const SOURCE_SUFFIX = '.source-state';
const NAMES_MAX = 5;

/** The things that one failure affects, by a key that sorts them. */
type Found = Map<string, Affected & { readonly isLost: boolean }>;

export function failureImpacts(state: Redundancy): Impacts {
  const up = state.nodes.filter(({ isUp }) => isUp).map(({ id }) => id);
  const domains = domainsOf(state.nodes);
  const found = findAffected(state, [...up.map((id) => [id]), ...domains.map(({ nodes }) => nodes)]);
  const ofNode = new Map(up.map((id, at) => [id, found[at] as Found]));
  const impacts = [...ofNode].flatMap(([node, each]) => (each.size > 0 ? { node, ...effectsOf(each) } : []));
  const domainImpacts = domains.flatMap((domain, at) => {
    const ofDomain = found[up.length + at] as Found;
    const isWorse = [...ofDomain].some(([key, { isLost }]) =>
      domain.nodes.every((id) => ofNode.get(id)?.get(key)?.isLost !== isLost),
    );
    return isWorse ? { ...domain, ...effectsOf(ofDomain) } : [];
  });
  return { impacts, domainImpacts };
}

/** Returns a key that is equal for the nodes of one machine. */
export const machineOf = ({ id, rack, machine }: NodeState): string =>
  JSON.stringify(machine === null ? id : [rack, machine]);

/** Returns the machines and racks with several running nodes. A rack that holds the whole cluster does not count. */
function domainsOf(nodes: readonly NodeState[]): FailureDomain[] {
  const hasRacks = nodes.some(({ rack }) => rack !== nodes[0]?.rack);
  const [machines, racks] = [new Map<string, FailureDomain>(), new Map<string, FailureDomain>()];
  for (const node of nodes.filter(({ isUp }) => isUp)) {
    const { id, rack, machine } = node;
    const join = (all: typeof racks, key: string, domain: FailureDomain['domain'], name: string) =>
      all.set(key, { domain, name, nodes: [...(all.get(key)?.nodes ?? []), id] });
    if (machine !== null) join(machines, machineOf(node), 'machine', rack ? `${rack}/${machine}` : machine);
    if (rack !== null && hasRacks) join(racks, rack, 'rack', rack);
  }
  const machineNodes = new Set(Array.from(machines.values(), (each) => `${each.nodes}`));
  const larger = [...racks.values()].filter((each) => !machineNodes.has(`${each.nodes}`));
  return [...machines.values(), ...larger].filter((each) => each.nodes.length > 1);
}

/** Returns what is affected by each failure, which is given as the ids of the nodes that fail. */
function findAffected(
  { nodes, voters, lostVoters, topics, isGroup }: Redundancy,
  failures: readonly (readonly number[])[],
): Found[] {
  const all = failures.map((failed) => ({ failed: new Set(failed), found: new Map() as Found }));
  const add = (found: Found, affected: Affected, isLost: boolean): void => {
    const key = `${KINDS.indexOf(affected.kind)}${affected.name}`;
    if (!found.get(key)?.isLost) found.set(key, { ...affected, isLost });
  };
  const voting = nodes.filter(({ id, isUp }) => isUp && voters.includes(id) && !lostVoters?.includes(id));
  for (const { failed, found } of all) {
    const left = voting.filter(({ id }) => !failed.has(id)).length;
    const isLost = voters.every((id) => failed.has(id));
    if (left < voting.length && left <= voters.length / 2) add(found, { kind: 'quorum', name: '' }, isLost);
  }
  // A partition is compared only with the failures that include one of its in-sync replicas.
  const byNode = new Map(nodes.map(({ id }) => [id, all.filter(({ failed }) => failed.has(id))]));
  for (const topic of topics) {
    let affected: Affected | undefined;
    for (const { isr, elr, minIsr } of topic.partitions)
      for (const { failed, found } of isr.flatMap((id) => byNode.get(id) ?? [])) {
        const left = isr.filter((id) => !failed.has(id)).length;
        if (left >= minIsr) continue;
        // Below the minimum nothing is acknowledged, so the replicas that left the ISR last have every record too.
        const hasOtherCopy = elr?.some((id) => !failed.has(id)) ?? isr.length < minIsr;
        affected ??= affectedBy(topic, isGroup);
        add(found, affected, left === 0 && !hasOtherCopy);
      }
  }
  return all.map(({ found }) => found);
}

/** Sorts the affected things, and replaces the names of hidden topics by their number. */
function effectsOf(found: Found): Effects {
  const sorted = [...found].sort(([a], [b]) => (a < b ? -1 : 1));
  const those = (wanted: boolean): Affected[] => {
    const all = sorted.flatMap(([, { isLost, ...affected }]) => (isLost === wanted ? affected : []));
    const named = all.filter(({ kind }) => kind !== 'hidden');
    const count = all.length - named.length;
    return count > 0 ? [...named, { kind: 'hidden', name: '', count }] : named;
  };
  return { lost: those(true), stopped: those(false) };
}

function affectedBy({ name: topic, queue, isHidden }: TopicState, isGroup: Redundancy['isGroup']): Affected {
  if (isHidden) return { kind: 'hidden', name: topic };
  if (queue) return { kind: 'queue', name: queue };
  if (topic === SCHEMAS_TOPIC) return { kind: 'schemas', name: '' };
  if (HTTP_STATE_TOPICS.includes(topic)) return { kind: 'http', name: '' };
  if (topic.endsWith(SOURCE_SUFFIX)) return { kind: 'source', name: topic.slice(0, -SOURCE_SUFFIX.length) };
  const app = appOfTopic(topic, isGroup);
  return app === undefined ? { kind: 'topic', name: topic } : { kind: 'application', name: app };
}

const TITLES: Readonly<Record<Kind, string>> = {
  quorum: 'the metadata quorum (the whole cluster)',
  schemas: 'the schemas',
  queue: 'queue',
  application: 'streams application',
  source: 'source',
  http: "the HTTP API's idempotency keys and cursors",
  topic: 'topic',
  hidden: 'that this principal may not describe',
};

/** Describes impacts. Nodes with the same impact share one entry, and so do machines and racks. */
export function impactTexts({ impacts, domainImpacts }: Impacts): { title: string; lines: string[] }[] {
  const failures = [
    ...impacts.map((each) => ({ ...each, domain: 'node', label: `${each.node}` })),
    ...domainImpacts.map((each) => ({ ...each, label: `${each.name} (nodes ${each.nodes.join(', ')})` })),
  ];
  const entries = new Map<string, { domain: string; labels: string[]; lines: string[] }>();
  for (const { domain, label, lost, stopped } of failures) {
    const disks = domain === 'node' ? 'the disk is' : 'the disks are';
    const lines = [
      ...(lost.length > 0 ? [`Stops, and loses data if ${disks} lost: ${listOf(lost)}.`] : []),
      ...(stopped.length > 0 ? [`Stops accepting writes: ${listOf(stopped)}.`] : []),
    ];
    const key = `${domain}${lines}`;
    entries.set(key, { domain, labels: [...(entries.get(key)?.labels ?? []), label], lines });
  }
  return Array.from(entries.values(), ({ domain, labels, lines }) => ({
    title: `If ${domain} ${labels.join(' or ')} fails`,
    lines,
  }));
}

function listOf(affected: readonly Affected[]): string {
  return KINDS.flatMap((kind) => {
    const ofKind = affected.filter((each) => each.kind === kind);
    const names = ofKind.map(({ name }) => name);
    if (names.length === 0) return [];
    const count = ofKind[0]?.count;
    if (count) return `${count} topic${count > 1 ? 's' : ''} ${TITLES[kind]}`;
    if (names[0] === '') return TITLES[kind];
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
    return `${TITLES[kind]}${names.length > 1 ? 's' : ''} ${names.slice(0, NAMES_MAX).join(', ')}${more}`;
  }).join('; ');
}
