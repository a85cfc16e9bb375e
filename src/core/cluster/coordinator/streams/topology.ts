/**
 * Derives the source partitions and internal topics of a Kafka Streams application (KIP-1071), as pure
 * functions of its topology and the existing topics.
 */

import { STREAMS_STATUS } from '../../../protocol/messages/streams-group-heartbeat.ts';
import { topicNameProblem } from '../../../protocol/topics/topic-name.ts';
import type { StreamsTopology } from '../../metadata/sections/groups.ts';
import type { PartitionCounts } from '../consumer/assignors.ts';

type Subtopology = StreamsTopology['subtopologies'][number];
/** A repartition topic or a changelog, with the number of partitions that it must have. */
export type InternalTopic = Subtopology['stateChangelogTopics'][number];

export interface Topics {
  topicByName(
    name: string,
  ): { readonly id: string; readonly partitions: { readonly length: number } } | undefined;
}

/**
 * The source topics of a subtopology. Task N reads partition N of every source topic that has such a
 * partition.
 */
export interface TaskSource {
  readonly subtopologyId: string;
  /** The number of partitions of each existing source topic, keyed by topic id. */
  readonly counts: PartitionCounts;
  readonly isStateful: boolean;
}

interface Status {
  readonly statusCode: number;
  readonly statusDetail: string;
}

export interface ResolvedTopology {
  /** The names of all source topics, including ones that do not exist. */
  readonly topicNames: readonly string[];
  readonly sources: readonly TaskSource[];
  /** The problems that prevent task assignment. Empty when the topology is ready. */
  readonly status: readonly Status[];
  /** The internal topics that do not exist yet. */
  readonly missing: readonly InternalTopic[];
}

/** The maximum number of topics named in the status detail of a StreamsGroupHeartbeat response. */
const LISTED_MAX = 20;

export function statusDetailOf(items: readonly string[], separator: string): string {
  const more = items.length > LISTED_MAX ? [`and ${items.length - LISTED_MAX} more`] : [];
  return [...items.slice(0, LISTED_MAX), ...more].join(separator);
}

/** Returns the names of a topology's source, repartition and changelog topics. */
export const topicNamesOf = ({ subtopologies }: StreamsTopology): string[] =>
  subtopologies.flatMap((subtopology) => [
    ...sourcesOf(subtopology),
    ...subtopology.repartitionSinkTopics,
    ...subtopology.stateChangelogTopics.map(({ name }) => name),
  ]);

/**
 * Returns an error message if a topology is invalid. Kafka Streams never builds such topologies. Two
 * subtopologies may not read the same topic: each gets a task per partition, so a small request could
 * otherwise create a huge number of tasks.
 */
export function topologyProblem(topology: StreamsTopology): string | undefined {
  const invalid = topicNamesOf(topology).find((name) => topicNameProblem(name) !== undefined);
  if (invalid !== undefined) return topicNameProblem(invalid);
  const sources = topology.subtopologies.flatMap((subtopology) => [...new Set(sourcesOf(subtopology))]);
  if (new Set(sources).size < sources.length) return 'two subtopologies read the same topic';
  const ids = new Set(topology.subtopologies.map(({ subtopologyId }) => subtopologyId));
  return ids.size < topology.subtopologies.length ? 'two subtopologies have the same id' : undefined;
}

/**
 * Resolves a topology against the existing topics.
 * @param keepsCounts True if a repartition topic keeps its partition count when an input grows. Keys still reach their
 * state through it, but the client must hold its watermarks back, and must stop if a table has grown.
 */
export function resolveTopology(
  topology: StreamsTopology,
  topics: Topics,
  keepsCounts = false,
): ResolvedTopology {
  const fits = ({ status }: ResolvedTopology) =>
    status[0]?.statusCode !== STREAMS_STATUS.incorrectlyPartitionedTopics;
  const derived = resolveAsDeclared(topology, topics);
  if (fits(derived) || !keepsCounts) return derived;
  const subtopologies = topology.subtopologies.map((subtopology) => ({
    ...subtopology,
    repartitionSourceTopics: subtopology.repartitionSourceTopics.map((topic) => ({
      ...topic,
      partitions: topic.partitions || (topics.topicByName(topic.name)?.partitions.length ?? 0),
    })),
  }));
  const kept = resolveAsDeclared({ ...topology, subtopologies }, topics);
  return fits(kept) ? kept : derived;
}

function resolveAsDeclared(topology: StreamsTopology, topics: Topics): ResolvedTopology {
  const partitions = new Partitions(topology, topics);
  const sources = topology.subtopologies.map((subtopology) => ({
    subtopologyId: subtopology.subtopologyId,
    isStateful: subtopology.stateChangelogTopics.length > 0,
    counts: new Map(
      sourcesOf(subtopology).flatMap((name) => {
        const topic = topics.topicByName(name);
        return topic ? [[topic.id, topic.partitions.length] as const] : [];
      }),
    ),
  }));
  const topicNames = [
    ...new Set(topology.subtopologies.flatMap((subtopology) => sourcesOf(subtopology))),
  ].sort();
  const notReady = (
    code: keyof typeof STREAMS_STATUS,
    names: readonly string[],
    missing: InternalTopic[] = [],
  ) => {
    const status = [{ statusCode: STREAMS_STATUS[code], statusDetail: statusDetailOf(names, ', ') }];
    return { topicNames, sources, status, missing };
  };
  const absent = partitions.absentSources();
  if (absent.length > 0) return notReady('missingSourceTopics', absent);
  const uneven = partitions.copartition();
  if (uneven.length > 0) return notReady('incorrectlyPartitionedTopics', uneven);
  const internal = partitions.internalTopics();
  const hasWrongCount = ({ name, partitions: wanted }: InternalTopic) =>
    wanted !== (topics.topicByName(name)?.partitions.length ?? wanted);
  const others = internal
    .filter(hasWrongCount)
    .map(({ name, partitions: wanted }) => `${name} needs ${wanted} partitions`);
  if (others.length > 0) return notReady('incorrectlyPartitionedTopics', others);
  const missing = internal.filter(({ name }) => !topics.topicByName(name));
  if (missing.length > 0)
    return notReady(
      'missingInternalTopics',
      missing.map(({ name }) => name),
      missing,
    );
  return { topicNames, sources, status: [], missing };
}

/**
 * Computes the partition counts of internal topics, as Kafka Streams does client-side with the classic
 * protocol.
 */
class Partitions {
  readonly #subtopologies: readonly Subtopology[];
  readonly #topics: Topics;
  readonly #repartition: ReadonlySet<string>;
  /** The partition count of each repartition topic. */
  readonly #decided = new Map<string, number>();
  /** The subtopologies that write to each repartition topic. */
  readonly #writers = new Map<string, Subtopology[]>();

  constructor({ subtopologies }: StreamsTopology, topics: Topics) {
    this.#subtopologies = subtopologies;
    this.#topics = topics;
    const repartition = subtopologies.flatMap(({ repartitionSourceTopics }) => repartitionSourceTopics);
    this.#repartition = new Set(repartition.map(({ name }) => name));
    for (const { name, partitions } of repartition) if (partitions > 0) this.#decided.set(name, partitions);
    for (const subtopology of subtopologies) {
      for (const name of subtopology.repartitionSinkTopics) {
        const writers = this.#writers.get(name) ?? [];
        writers.push(subtopology);
        this.#writers.set(name, writers);
      }
    }
  }

  /** Returns the external source topics that do not exist. */
  absentSources(): string[] {
    return this.#subtopologies.flatMap(({ sourceTopics }) =>
      sourceTopics.filter((name) => !this.#topics.topicByName(name)),
    );
  }

  /**
   * Sets the partition count of each repartition topic to match the topics that it is co-partitioned with.
   * Returns the names of co-partitioned topics whose counts differ and cannot be adjusted, because they are
   * external topics or the topology specifies their count.
   */
  copartition(): string[] {
    this.#decideRepartitionTopics();
    const uneven = this.#subtopologies.flatMap((subtopology) =>
      subtopology.copartitionGroups.flatMap((group) => {
        const internal = at(subtopology.repartitionSourceTopics, group.repartitionSourceTopics);
        const fixed = [
          ...at(subtopology.sourceTopics, group.sourceTopics),
          ...internal.filter(({ partitions }) => partitions > 0).map(({ name }) => name),
        ];
        const numbers = new Set(fixed.map((name) => this.#count(name)));
        if (numbers.size > 1) return fixed;
        const [number = this.#widest(internal.map(({ name }) => name))] = numbers;
        for (const { name } of internal) this.#decided.set(name, number);
        return [];
      }),
    );
    this.#decideCycles();
    return uneven;
  }

  /**
   * In a cycle of subtopologies, the traversal can reach a topic before any input of its writer has a count. Such topics
   * get the largest count of all inputs. This comes last, so that no count changes on which an application relies.
   */
  #decideCycles(): void {
    const widest = this.#widest(this.#subtopologies.flatMap(sourcesOf));
    for (const name of this.#repartition)
      if (this.#count(name) === 0 && this.#writers.has(name)) this.#decided.set(name, widest);
  }

  /** Returns the repartition and changelog topics with their partition counts. */
  internalTopics(): InternalTopic[] {
    return this.#subtopologies.flatMap((subtopology) => {
      const sources = new Set(sourcesOf(subtopology));
      const number = this.#widest([...sources]);
      return [
        ...subtopology.repartitionSourceTopics.map((topic) => ({
          ...topic,
          partitions: this.#count(topic.name),
        })),
        // A source topic that doubles as a table's changelog is not an internal topic.
        ...subtopology.stateChangelogTopics
          .filter(({ name }) => !sources.has(name))
          .map((topic) => ({ ...topic, partitions: number })),
      ];
    });
  }

  /**
   * Gives each repartition topic the largest partition count among its writers' source topics. Subtopologies
   * are visited in dependency order with an explicit stack, because the chain can be too long for recursion.
   */
  #decideRepartitionTopics(): void {
    const widths = new Map<Subtopology, number>();
    const entered = new Set<Subtopology | string>(this.#decided.keys());
    const stack = [...this.#repartition]
      .reverse()
      .map((node: Subtopology | string) => ({ node, isLeaving: false }));
    for (let step = stack.pop(); step; step = stack.pop()) {
      const { node, isLeaving } = step;
      const writers = typeof node === 'string' ? (this.#writers.get(node) ?? []) : [];
      if (isLeaving) {
        if (typeof node !== 'string') widths.set(node, this.#widest(sourcesOf(node)));
        else
          this.#decided.set(
            node,
            writers.reduce((widest, writer) => Math.max(widest, widths.get(writer) ?? 0), 0),
          );
      } else if (!entered.has(node)) {
        // Each node is entered only once, so the traversal terminates on a cyclic topology.
        entered.add(node);
        stack.push({ node, isLeaving: true });
        const before =
          typeof node === 'string' ? writers : node.repartitionSourceTopics.map(({ name }) => name);
        for (const each of before) stack.push({ node: each, isLeaving: false });
      }
    }
  }

  #count(name: string): number {
    if (this.#repartition.has(name)) return this.#decided.get(name) ?? 0;
    return this.#topics.topicByName(name)?.partitions.length ?? 0;
  }

  #widest(names: readonly string[]): number {
    return names.reduce((widest, name) => Math.max(widest, this.#count(name)), 0);
  }
}

/** The names of all topics that a subtopology reads. */
const sourcesOf = ({ sourceTopics, repartitionSourceTopics }: Subtopology): string[] => [
  ...sourceTopics,
  ...repartitionSourceTopics.map(({ name }) => name),
];

const at = <T>(list: readonly T[], indexes: readonly number[]): T[] =>
  indexes.flatMap((index) => list.slice(index, index + 1));
