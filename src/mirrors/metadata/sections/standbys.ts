/** The standbys of this cluster, and the cut that each of them holds. Compaction and purging stay behind that cut. */

import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../../../core/cluster/metadata/section.ts';
import { topics } from '../../../core/cluster/metadata/sections/topics.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, string, struct, uuid } from '../../../core/protocol/schema.ts';
import { heldPositionFields, standbyFields } from '../../protocol/messages/standby.ts';

const since = FEATURE_LEVEL.standbys;

const records = {
  Standby: { id: 140, since, fields: struct(standbyFields) },
  /** Adds a topic to a standby and changes the listed partitions. Null removes the topic. */
  StandbyHold: {
    id: 141,
    since,
    fields: struct({
      name: string(),
      topicId: uuid(),
      partitions: array(struct(heldPositionFields)).nullable(),
    }),
  },
  RemoveStandby: { id: 142, since, fields: struct({ name: string() }) },
};

type HeldPosition = NonNullable<FieldsOf<typeof records, 'StandbyHold'>['partitions']>[number];

export interface StandbyImage extends FieldsOf<typeof records, 'Standby'> {
  /** The selected topics by id, with the partitions that the held cut has. */
  readonly topics: PersistentMap<string, PersistentMap<number, HeldPosition>>;
}

export const standbys = section({
  /** Keyed by the name of the mirror. */
  empty: { standbys: persistentMap<string, StandbyImage>() },
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    Standby: ({ standbys }, { type, ...fields }) => ({
      standbys: standbys.set(fields.name, {
        ...fields,
        topics: standbys.get(fields.name)?.topics ?? persistentMap(),
      }),
    }),
    StandbyHold({ standbys }, record) {
      const { name, topicId, partitions } = record;
      const standby = standbys.get(name);
      if (!standby) throw recordConflict(record, undefined);
      const topics = partitions
        ? standby.topics.set(topicId, withPartitions(standby.topics.get(topicId), partitions))
        : standby.topics.delete(topicId);
      return { standbys: standbys.set(name, { ...standby, topics }) };
    },
    RemoveStandby: ({ standbys }, { name }) => ({ standbys: standbys.delete(name) }),
    RemoveTopic: ({ standbys }, { topicId }) => ({
      standbys: standbys.map((standby) => ({ ...standby, topics: standby.topics.delete(topicId) })),
    }),
  },

  *recordsOf({ standbys }) {
    for (const [name, { topics, ...standby }] of inOrder(standbys)) {
      yield { type: 'Standby', ...standby };
      for (const [topicId, partitions] of inOrder(topics))
        yield { type: 'StandbyHold', name, topicId, partitions: partitionsIn(partitions) };
    }
  },
});

/** Adds or replaces some partitions of a topic. */
export function withPartitions<Position extends { readonly partition: number }>(
  before: PersistentMap<number, Position> | undefined,
  changed: readonly Position[],
): PersistentMap<number, Position> {
  return (before ?? persistentMap<number, Position>()).withMutations((next) => {
    for (const position of changed) next.set(position.partition, position);
  });
}

export const partitionsIn = <Position>(partitions: PersistentMap<number, Position>): Position[] =>
  inOrder(partitions).map(([, position]) => position);

/** False once the mirror of a standby has been away for longer than its hold lasts. */
export const isHolding = (
  { renewedMs, holdMs }: Pick<StandbyImage, 'renewedMs' | 'holdMs'>,
  wallMs: number,
): boolean => wallMs - renewedMs < holdMs;

/**
 * Returns the offset from which a standby may lack the records of a partition, or the outcome of their transaction.
 * It only grows, so a node with stale metadata keeps too much rather than too little.
 */
export function neededByStandbys(
  image: typeof standbys.empty,
  { topicId, partition }: { readonly topicId: string; readonly partition: number },
  wallMs: number,
): number {
  let offset = Number.POSITIVE_INFINITY;
  for (const standby of image.standbys.values()) {
    const partitions = standby.topics.get(topicId);
    if (partitions && isHolding(standby, wallMs))
      offset = Math.min(offset, partitions.get(partition)?.stableOffset ?? 0);
  }
  return offset;
}
