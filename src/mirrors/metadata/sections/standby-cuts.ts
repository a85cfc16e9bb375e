/** The cut that this cluster holds as the standby of another, for each mirror that runs with `--standby`. */

import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../../../core/cluster/metadata/section.ts';
import { topics } from '../../../core/cluster/metadata/sections/topics.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, int32, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';
import { cutPositionFields, itemData, itemKey } from '../../protocol/messages/standby.ts';
import type { mirrors } from './mirrors.ts';
import { partitionsIn, withPartitions } from './standbys.ts';

const since = FEATURE_LEVEL.standbys;

const records = {
  StandbyCut: {
    id: 143,
    since,
    fields: struct({
      mirror: string(),
      createdMs: int64(),
      /** The time for which the copy of a deleted topic is kept. */
      deleteDelayMs: int64(),
      /** Set while a promotion relies on this cut. */
      isSealed: bool(),
      isWhole: bool(),
      metadataIndex: int64(),
      timeMs: int64(),
      syncedMs: int64(),
      /** These fields are those of the last StoreStandbyCut request. */
      epoch: int32(),
      sequence: int64(),
      keptPrincipals: array(string()),
    }),
  },
  /** Adds a copy to the cut and changes the listed partitions. Null removes the copy from the cut. */
  StandbyPositions: {
    id: 144,
    since,
    fields: struct({
      mirror: string(),
      topicId: uuid(),
      partitions: array(struct(cutPositionFields)).nullable(),
    }),
  },
  /**
   * An item of the source's metadata (`followed-items.ts`). It is kept beside its effect, so that a promotion can undo
   * what clients and timers have changed here. `isOwn` means that this cluster had the user or the ACL before.
   */
  StandbyItem: {
    id: 145,
    since,
    fields: struct({ mirror: string(), key: itemKey(), isOwn: bool(), data: itemData() }),
  },
  RemoveStandbyCut: { id: 146, since, fields: struct({ mirror: string() }) },
};

type Position = NonNullable<FieldsOf<typeof records, 'StandbyPositions'>['partitions']>[number];

export interface StandbyCutImage extends FieldsOf<typeof records, 'StandbyCut'> {
  /** Keyed by the id of the copy. A topic or partition that is newer than the cut is absent. */
  readonly topics: PersistentMap<string, PersistentMap<number, Position>>;
  readonly items: PersistentMap<string, { readonly isOwn: boolean; readonly data: Uint8Array }>;
}

/** Keyed by the name of the mirror. */
const empty = { standbyCuts: persistentMap<string, StandbyCutImage>() };

function changeCut<Record extends { readonly mirror: string }>(
  change: (cut: StandbyCutImage, record: Record) => Partial<StandbyCutImage>,
): (state: typeof empty, record: Record) => typeof empty {
  return ({ standbyCuts }, record) => {
    const cut = standbyCuts.get(record.mirror);
    if (!cut) throw recordConflict({ mirror: record.mirror }, undefined);
    return { standbyCuts: standbyCuts.set(record.mirror, { ...cut, ...change(cut, record) }) };
  };
}

export const standbyCuts = section({
  empty,
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    StandbyCut: ({ standbyCuts }, { type, ...fields }) => ({
      standbyCuts: standbyCuts.set(fields.mirror, {
        topics: persistentMap(),
        items: persistentMap(),
        ...standbyCuts.get(fields.mirror),
        ...fields,
      }),
    }),
    StandbyPositions: changeCut(({ topics }, { topicId, partitions }) => ({
      topics: partitions
        ? topics.set(topicId, withPartitions(topics.get(topicId), partitions))
        : topics.delete(topicId),
    })),
    // The copy keeps the item from pinning the buffer of its whole log entry.
    StandbyItem: changeCut(({ items }, { key, isOwn, data }) => ({
      items: data ? items.set(key, { isOwn, data: new Uint8Array(data) }) : items.delete(key),
    })),
    RemoveStandbyCut: ({ standbyCuts }, { mirror }) => ({ standbyCuts: standbyCuts.delete(mirror) }),
    RemoveTopic: ({ standbyCuts }, { topicId }) => ({
      standbyCuts: standbyCuts.map((cut) =>
        cut.topics.has(topicId) ? { ...cut, isWhole: false, topics: cut.topics.delete(topicId) } : cut,
      ),
    }),
  },

  *recordsOf({ standbyCuts }) {
    for (const [mirror, { topics, items, ...cut }] of inOrder(standbyCuts)) {
      yield { type: 'StandbyCut', ...cut };
      for (const [topicId, partitions] of inOrder(topics))
        yield { type: 'StandbyPositions', mirror, topicId, partitions: partitionsIn(partitions) };
      for (const [key, item] of inOrder(items)) yield { type: 'StandbyItem', mirror, key, ...item };
    }
  },
});

/** A promotion removes the records beyond a standby's cut, so they must not supersede earlier ones, nor be tiered. */
export function neededByHeldCut(
  image: typeof empty & typeof mirrors.empty & typeof topics.empty,
  topicId: string,
  partition: number,
): number {
  const cut = image.standbyCuts.get(image.mirrorTopics.get(topicId)?.mirror ?? '');
  if (!cut || !image.topics.get(topicId)?.isMirrored) return Number.POSITIVE_INFINITY;
  return cut.topics.get(topicId)?.get(partition)?.stableOffset ?? 0;
}
