import type { ConfigDescription, TopicDescription } from '../../client/index.ts';
import { PARTITION_STATES, tierTotals } from '../../core/client/admin/health/partition-health.ts';
import type { MirrorStatus, PartitionState } from '../../core/client/admin/operation-types.ts';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';
import { type StateInputs, statesOf } from '../cluster/partition-states.ts';
import type { LogEnds, Rates } from '../cluster/throughput.ts';
import { bytes, duration } from '../text/format.ts';

export interface TopicRow {
  readonly name: string;
  readonly isInternal: boolean;
  /** The job queue that owns the topic. */
  readonly queue: string | undefined;
  /** The leader of each partition. */
  readonly leaders: readonly (number | undefined)[];
  readonly replicas: number;
  /** The worst state of a partition. */
  readonly state: PartitionState;
  /**
   * The number of records in the topic, estimated from its offsets. Undefined until the nodes have responded
   * to DescribeLogDirs.
   */
  readonly records: number | undefined;
  readonly bytes: number | undefined;
  /** The remote size and upload lag of a tiered topic. */
  readonly tiers?: ReturnType<typeof tierTotals>;
  /** The write rate, which is undefined until the topic has been sampled twice. */
  readonly recordsPerSecond: number | undefined;
}

export function topicRows(
  topics: readonly TopicDescription[],
  ends: LogEnds | undefined,
  rates: Rates | undefined,
  inputs: StateInputs = {},
): TopicRow[] {
  return topics.map((topic) => {
    const { name, isInternal, queue, partitions } = topic;
    const states = new Set(isInternal ? [] : statesOf(topic, inputs));
    const addedTo = (partition: number) =>
      inputs.moving?.get(`${name}-${partition}`)?.addingReplicas.length ?? 0;
    const logs = ends?.topics.get(name)?.filter(Boolean);
    return {
      name,
      isInternal,
      queue,
      leaders: partitions.map(({ leader }) => leader),
      replicas: Math.max(
        0,
        ...partitions.map(({ partition, replicas }) => replicas.length - addedTo(partition)),
      ),
      state: PARTITION_STATES.find((state) => states.has(state)) ?? 'ok',
      records: logs?.reduce((sum, log) => sum + countOffsets(log.gaps, log.startOffset, log.endOffset), 0),
      bytes: logs?.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      tiers: logs && tierTotals(logs),
      recordsPerSecond: rates?.byTopic.get(name)?.records,
    };
  });
}

export const isAuxiliary = ({ name, queue }: TopicRow): boolean => queue !== undefined && queue !== name;

/** Returns the key that sorts a queue's other topics after its main one. A space precedes all characters of a name. */
export const sortKeyOf = (row: TopicRow): string =>
  isAuxiliary(row) ? `${row.queue} ${row.name}` : row.name;

export const SHOWN = ['all', 'problems', 'internal'] as const;
export type Shown = (typeof SHOWN)[number];

/** Returns the topics whose names contain all the words. The `all` filter excludes internal topics. */
export function filterTopics(rows: readonly TopicRow[], words: string, shown: Shown): TopicRow[] {
  const wanted = words.toLowerCase().split(/\s+/).filter(Boolean);
  return rows.filter(({ name, isInternal, state }) => {
    if (shown === 'problems' ? state === 'ok' || state === 'moving' : isInternal !== (shown === 'internal'))
      return false;
    const lower = name.toLowerCase();
    return wanted.every((word) => lower.includes(word));
  });
}

/** Validates a topic name by Kafka's rules, and returns the error message if it is invalid. */
export function nameProblem(name: string): string | undefined {
  if (name === '') return undefined;
  if (name === '.' || name === '..') return 'A topic cannot be called . or ..';
  if (name.length > 249) return 'A name has at most 249 characters';
  return /^[\w.-]+$/.test(name) ? undefined : 'Only letters, digits, dots, underscores and hyphens';
}

/** Parses `key=value` lines. @throws Error that quotes the invalid line */
export function configsOf(text: string): Record<string, string> {
  const lines = text
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);
  return Object.fromEntries(
    lines.map((line) => {
      const [, key, value] = /^([\w.]+)\s*=\s*(.*)$/.exec(line) ?? [];
      if (key === undefined || value === undefined) throw new Error(`"${line}" is not key=value`);
      return [key, value];
    }),
  );
}

/** Kafka's configs use the largest 64-bit integer to turn a limit off. */
export const valueText = (value: string | null): string =>
  value === '9223372036854775807' ? 'unlimited' : value || '–';

/** Formats a large `.ms` or `.bytes` config in readable units. Returns undefined for other values. */
export function meaningOf({
  name,
  value,
}: {
  readonly name: string;
  readonly value: string | null;
}): string | undefined {
  const number = Number(value);
  if (!(number >= 10_000) || number > Number.MAX_SAFE_INTEGER) return undefined;
  if (name.endsWith('.ms')) return duration(number);
  return name.endsWith('.bytes') ? bytes(number) : undefined;
}

/** Describes the cut of a standby, to follow another sentence. */
export function standbyText({
  recoveryPointSeconds: seconds,
  problem,
}: Pick<NonNullable<MirrorStatus['standby']>, 'recoveryPointSeconds' | 'problem'>): string {
  const point =
    seconds === null
      ? ' The standby holds no consistent cut.'
      : ` Recovery point of the standby: ${duration(Math.max(1, seconds) * 1000)}.`;
  return problem ? `${point} No newer cut: ${problem}.` : point;
}

/** Returns the configs that are stored with a topic, in the form that `configsOf` reads. */
export const storedConfigsText = (
  configs: readonly Pick<ConfigDescription, 'name' | 'value' | 'source'>[],
): string =>
  configs
    .filter(({ source }) => source === 'topic' || source === 'static-broker')
    .map(({ name, value }) => `${name}=${value}`)
    .join('\n');
