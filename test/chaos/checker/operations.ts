/** Builders for the operations of small test histories. Most use a single partition, group or topic. */

import type {
  LogStart,
  Missing,
  NodeLog,
  Operation,
  Outcome,
  Ownership,
  TopicChange,
} from '../../../chaos/checker/history.ts';

export const send = (sequence: number, offset: number, value: string, process = 'p'): Operation => ({
  type: 'send',
  process,
  sequence,
  partition: 't-0',
  value,
  outcome: 'ok',
  offset,
});
export const poll = (
  reader: string,
  records: readonly (readonly [number, string])[],
  isFinal = false,
): Operation => ({
  type: 'poll',
  reader,
  isFinal,
  records: records.map(([offset, value]) => ({ partition: 't-0', offset, value })),
});
export const transaction = (
  writes: readonly string[],
  reads: readonly string[] = [],
  outcome: Outcome = 'ok',
): Operation => ({
  type: 'transaction',
  process: 'p',
  outcome,
  reads,
  isAlone: true,
  writes: writes.map((value) => ({ partition: 't-0', value })),
});
export const owns = (type: 'assigned' | 'revoked' | 'lost', member: string, at: number): Operation => ({
  type,
  group: 'g',
  member,
  partitions: ['t-0'],
  at,
});
export const commit = (member: string, offset: number, startedAt: number, endedAt: number): Operation => ({
  type: 'commit',
  group: 'g',
  member,
  partition: 't-0',
  offset,
  outcome: 'ok',
  startedAt,
  endedAt,
});
export const nodeLog = (node: string, offsets: readonly number[], highWatermark = 4): Operation => ({
  type: 'nodeLog',
  node,
  partition: 't-0',
  startOffset: 0,
  highWatermark,
  records: offsets.map((offset) => ({ offset, value: `v${offset}` })),
});
export const logStart = (offset: number, highWatermark?: number): Operation => ({
  type: 'logStart',
  partition: 't-0',
  offset,
  grounds: { deletableEnd: offset },
  ...(highWatermark === undefined ? {} : { highWatermark }),
});
/** A log start that no request has advanced, unless `grounds` says so. */
export const expiredTo = (offset: number, grounds: Partial<LogStart['grounds']>): Operation => ({
  type: 'logStart',
  partition: 't-0',
  offset,
  grounds: { deletableEnd: 0, ...grounds },
});
export const missing = (what: Missing['what'], ageMs: number, retentionMs: number): Operation => ({
  type: 'missing',
  what,
  name: 'x',
  ageMs,
  retentionMs,
});
export const isSet = (
  offset: number,
  startedAt: number,
  endedAt: number,
  outcome: Outcome = 'ok',
): Operation => ({
  type: 'commit',
  group: 'g',
  member: 'x',
  partition: 't-0',
  offset,
  outcome,
  startedAt,
  endedAt,
  isReset: true,
});
export const fetched = (offset: number | undefined, startedAt: number, endedAt: number): Operation => ({
  type: 'fetchedOffset',
  group: 'g',
  process: 'x',
  partition: 't-0',
  startedAt,
  endedAt,
  ...(offset === undefined ? {} : { offset }),
});
type Changed = Partial<TopicChange>;
export const created = (
  startedAt: number,
  endedAt: number,
  { outcome = 'ok', ...rest }: Changed = {},
): Operation => ({
  type: 'createTopic',
  process: 'a',
  topic: 'x',
  outcome,
  startedAt,
  endedAt,
  ...rest,
});
export const deleted = (
  startedAt: number,
  endedAt: number,
  { outcome = 'ok', ...rest }: Changed = {},
): Operation => ({
  type: 'deleteTopic',
  process: 'b',
  topic: 'x',
  outcome,
  startedAt,
  endedAt,
  ...rest,
});
export const described = (topicId: string | undefined, at: number, isFinal = false): Operation => ({
  type: 'describedTopic',
  process: 'c',
  topic: 'x',
  startedAt: at,
  endedAt: at,
  isFinal,
  ...(topicId === undefined ? {} : { topicId }),
});
export const ABCD = [
  [0, 'v0'],
  [1, 'v1'],
  [2, 'v2'],
  [3, 'v3'],
] as const;

export const startingAt = (startOffset: number, log: Operation): Operation => ({
  ...(log as NodeLog),
  startOffset,
});
export const named = (instance: string, owned: Operation): Operation => ({
  ...(owned as Ownership),
  instance,
});
export const settled = (awayMsMax: number): Operation => ({ type: 'settled', group: 'g', awayMsMax });
export const inGeneration = (generation: number, assigned: Operation): Operation => ({
  ...(assigned as Ownership),
  generation,
});
