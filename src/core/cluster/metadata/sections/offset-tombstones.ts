/**
 * The newest tombstones of `__consumer_offsets`, from which lag monitors learn of deleted groups and offsets. Like
 * commits, they get their log offsets when a record is applied, so every broker serves the same log.
 *
 * This section precedes the topics and the groups in `CORE_SECTIONS`, because it reads what they are about to delete.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { array, int32, int64, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type Entry, type FieldsOf, section } from '../section.ts';
import { featureLevel } from './feature-level.ts';
import { groups, offsetsPartitionOf } from './groups.ts';
import { topics } from './topics.ts';

/** The size of the tombstones that each of the 50 partitions retains: about 500 small groups, or 15,000 offsets. */
const RETAINED_BYTES_MAX = 64 * 1024;
const RUN_LENGTH_MAX = 256;

const records = {
  /** Consecutive tombstones in a snapshot, from `logOffset` on: one per partition, or the group's if `topic` is null. */
  OffsetTombstones: {
    id: 248,
    since: FEATURE_LEVEL.offsetTombstones,
    fields: struct({
      groupId: string(),
      topic: string().nullable(),
      partitions: array(int32()),
      logOffset: int64(),
    }),
  },
  /** Starts a period at these ends of the partitions, and removes the tombstones from before the previous period. */
  OffsetTombstonePeriod: {
    id: 249,
    since: FEATURE_LEVEL.offsetTombstones,
    fields: struct({ startedAtMs: int64(), logEndOffsets: array(int64()) }),
  },
};

export type TombstoneRun = FieldsOf<typeof records, 'OffsetTombstones'>;
type Deletion = Omit<TombstoneRun, 'logOffset'>;

/** The tombstones in log order, by partition of `__consumer_offsets`. */
type Tombstones = PersistentMap<number, { readonly runs: readonly TombstoneRun[]; readonly bytes: number }>;

const empty = {
  offsetTombstones: persistentMap() as Tombstones,
  offsetTombstonePeriod: null as FieldsOf<typeof records, 'OffsetTombstonePeriod'> | null,
};
const otherState = { ...featureLevel.empty, ...topics.empty, ...groups.empty };
type State = typeof empty & typeof otherState;

export const offsetTombstones = section({
  empty,
  otherState,
  records,
  otherRecords: {
    RemoveGroup: groups.records.RemoveGroup,
    RemoveGroupOffsets: groups.records.RemoveGroupOffsets,
    RemoveTopic: topics.records.RemoveTopic,
  },

  apply: {
    OffsetTombstones: ({ offsetTombstones }, { type, ...run }, entry) => ({
      offsetTombstones: withRun(offsetTombstones, run, entry),
    }),
    OffsetTombstonePeriod: ({ offsetTombstones, offsetTombstonePeriod: previous }, { type, ...period }) => ({
      offsetTombstones: withoutRunsBefore(offsetTombstones, previous?.logEndOffsets ?? []),
      offsetTombstonePeriod: period,
    }),
    RemoveGroup: (state, { groupId }, entry) => append(state, ofGroup(state, groupId), entry),
    RemoveGroupOffsets: (state, { groupId, topicId, partition }, entry) =>
      append(state, ofOffsets(state, groupId, topicId, partition), entry),
    RemoveTopic: (state, { topicId }, entry) => append(state, ofTopic(state, topicId), entry),
  },

  *recordsOf({ offsetTombstones, offsetTombstonePeriod }) {
    if (offsetTombstonePeriod) yield { type: 'OffsetTombstonePeriod', ...offsetTombstonePeriod };
    for (const [, { runs }] of inOrder(offsetTombstones))
      for (const run of runs) yield { type: 'OffsetTombstones', ...run };
  },
});

export const endOfRun = ({ logOffset, topic, partitions }: TombstoneRun): number =>
  logOffset + (topic === null ? 1 : partitions.length);

function* ofGroup(state: State, groupId: string): Generator<Deletion> {
  const group = state.groups.get(groupId);
  if (!group || group.kind === 'share') return;
  for (const [topicId] of inOrder(group.offsets)) yield* ofOffsets(state, groupId, topicId);
  yield { groupId, topic: null, partitions: [] };
}

function* ofTopic(state: State, topicId: string): Generator<Deletion> {
  const groupIds = [...(state.groupIdsByTopic.get(topicId)?.keys() ?? [])];
  for (const groupId of groupIds.sort()) yield* ofOffsets(state, groupId, topicId);
}

function* ofOffsets(state: State, groupId: string, topicId: string, only?: number): Generator<Deletion> {
  const topic = state.topics.get(topicId);
  const committed = state.groups.get(groupId)?.offsets.get(topicId);
  // Clients have never seen a topic that a restore has not published.
  if (!topic || topic.restoreId !== undefined || !committed) return;
  if (only !== undefined && !committed.has(only)) return;
  const partitions = only === undefined ? [...committed.keys()].sort((a, b) => a - b) : [only];
  for (let i = 0; i < partitions.length; i += RUN_LENGTH_MAX)
    yield { groupId, topic: topic.name, partitions: partitions.slice(i, i + RUN_LENGTH_MAX) };
}

function append(state: State, deletions: Iterable<Deletion>, entry: Entry): Partial<State> {
  if (state.featureLevel < FEATURE_LEVEL.offsetTombstones) return {};
  let { offsetTombstones, offsetsLogEnds } = state;
  for (const deletion of deletions) {
    const partition = offsetsPartitionOf(deletion.groupId);
    const logEnds = entry.own(offsetsLogEnds);
    const run = { ...deletion, logOffset: logEnds[partition] ?? 0 };
    logEnds[partition] = endOfRun(run);
    offsetsLogEnds = logEnds;
    offsetTombstones = withRun(offsetTombstones, run, entry);
  }
  return { offsetTombstones, offsetsLogEnds };
}

/** Adds a run, and drops the oldest ones beyond the limit. */
function withRun(tombstones: Tombstones, run: TombstoneRun, entry: Entry): Tombstones {
  const partition = offsetsPartitionOf(run.groupId);
  const before = tombstones.get(partition);
  const runs = entry.own(before?.runs ?? []);
  let bytes = before?.bytes ?? 0;
  const last = runs.at(-1);
  let added = run;
  // OffsetDelete and expiry remove one partition per record.
  if (last && continues(last, run)) {
    runs.pop();
    bytes -= bytesOf(last);
    added = { ...last, partitions: [...last.partitions, ...run.partitions] };
  }
  runs.push(added);
  bytes += bytesOf(added);
  while (bytes > RETAINED_BYTES_MAX) bytes -= bytesOf(runs.shift() as TombstoneRun);
  return tombstones.set(partition, { runs, bytes });
}

function withoutRunsBefore(tombstones: Tombstones, logOffsets: readonly number[]): Tombstones {
  let kept = tombstones;
  for (const [partition, before] of tombstones) {
    const runs = before.runs.filter((run) => endOfRun(run) > (logOffsets[partition] ?? 0));
    const bytes = runs.reduce((sum, run) => sum + bytesOf(run), 0);
    kept = runs.length > 0 ? kept.set(partition, { runs, bytes }) : kept.delete(partition);
  }
  return kept;
}

const continues = (last: TombstoneRun, next: TombstoneRun): boolean =>
  next.topic !== null &&
  next.topic === last.topic &&
  next.groupId === last.groupId &&
  next.logOffset === endOfRun(last) &&
  last.partitions.length + next.partitions.length <= RUN_LENGTH_MAX;

const bytesOf = ({ groupId, topic, partitions }: TombstoneRun): number =>
  32 + groupId.length + (topic?.length ?? 0) + 4 * partitions.length;
