/**
 * Computes what would be lost or stop if one node failed. The controller's metrics, `cluster describe` and the
 * console share this pure core.
 */

import { appOfTopic, HTTP_STATE_TOPICS, SCHEMAS_TOPIC } from '../topics/internal-topics.ts';

/** The things that a failure can affect, in the order in which they are reported. */
const KINDS = ['quorum', 'schemas', 'queue', 'application', 'source', 'http', 'topic'] as const;
type Kind = (typeof KINDS)[number];

/** Something that a user knows, which may consist of several topics. The name is empty if a cluster has only one. */
interface Affected {
  readonly kind: Kind;
  readonly name: string;
}

export interface FailureImpact {
  readonly node: number;
  /** The node has the only complete copy of a part of these. They stop with the node, and lose data with its disk. */
  readonly lost: readonly Affected[];
  /** These keep their data, but reject writes until the node returns. */
  readonly stopped: readonly Affected[];
}

export interface Redundancy {
  /** The nodes that are up. */
  readonly nodes: readonly number[];
  readonly voters: readonly number[];
  /** The voters that lost their disk. They run, but cannot vote. */
  readonly lostVoters?: readonly number[];
  readonly topics: readonly {
    readonly name: string;
    readonly queue?: string | undefined;
    /** `minIsr` is the effective value, which is at most the replication factor. */
    readonly partitions: readonly { readonly isr: readonly number[]; readonly minIsr: number }[];
  }[];
  isGroup(id: string): boolean;
}

const SOURCE_SUFFIX = '.source-state';
const NAMES_MAX = 5;

/** Returns the impact of each node whose failure would have one, sorted by node id. */
export function failureImpacts({ nodes, voters, lostVoters, topics, isGroup }: Redundancy): FailureImpact[] {
  const found = new Map(nodes.map((id) => [id, new Map<string, Affected & { readonly isLost: boolean }>()]));
  const add = (ids: readonly number[], affected: Affected, isLost: boolean): void => {
    const key = `${KINDS.indexOf(affected.kind)}${affected.name}`;
    for (const id of ids)
      if (!found.get(id)?.get(key)?.isLost) found.get(id)?.set(key, { ...affected, isLost });
  };
  const voting = voters.filter((id) => found.has(id) && !lostVoters?.includes(id));
  if (voting.length - 1 <= voters.length / 2) add(voting, { kind: 'quorum', name: '' }, voters.length === 1);
  // With a minimum above 1, every acknowledged record is also on a replica that has since left the ISR.
  for (const { name, queue, partitions } of topics)
    for (const { isr, minIsr } of partitions)
      if (isr.length <= minIsr) add(isr, affectedBy(name, queue, isGroup), minIsr === 1);
  return [...found]
    .filter(([, byKey]) => byKey.size > 0)
    .sort(([a], [b]) => a - b)
    .map(([node, byKey]) => {
      const sorted = [...byKey].sort(([a], [b]) => (a < b ? -1 : 1));
      const those = (wanted: boolean): Affected[] =>
        sorted.flatMap(([, { isLost, ...affected }]) => (isLost === wanted ? affected : []));
      return { node, lost: those(true), stopped: those(false) };
    });
}

function affectedBy(topic: string, queue: string | undefined, isGroup: Redundancy['isGroup']): Affected {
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
};

/** Describes impacts. Nodes with the same impact share one entry. */
export function impactTexts(impacts: readonly FailureImpact[]): { title: string; lines: string[] }[] {
  const nodesByImpact = new Map<string, { readonly ids: number[]; readonly lines: string[] }>();
  for (const { node, lost, stopped } of impacts) {
    const lines = [
      ...(lost.length > 0 ? [`Stops, and loses data if the disk is lost: ${listOf(lost)}.`] : []),
      ...(stopped.length > 0 ? [`Stops accepting writes: ${listOf(stopped)}.`] : []),
    ];
    const key = lines.join();
    nodesByImpact.set(key, { ids: [...(nodesByImpact.get(key)?.ids ?? []), node], lines });
  }
  return Array.from(nodesByImpact.values(), ({ ids, lines }) => ({
    title: `If node ${ids.join(' or ')} fails`,
    lines,
  }));
}

function listOf(affected: readonly Affected[]): string {
  return KINDS.flatMap((kind) => {
    const names = affected.filter((each) => each.kind === kind).map(({ name }) => name);
    if (names.length === 0) return [];
    if (names[0] === '') return TITLES[kind];
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
    return `${TITLES[kind]}${names.length > 1 ? 's' : ''} ${names.slice(0, NAMES_MAX).join(', ')}${more}`;
  }).join('; ');
}
