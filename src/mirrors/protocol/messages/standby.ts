/** The APIs with which a standby follows its source from cut to cut. See docs/internals/mirroring.md. */

import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import {
  array,
  bool,
  bytes,
  int8,
  int32,
  int64,
  string,
  struct,
  uuid,
} from '../../../core/protocol/schema.ts';
import { lineage, patterns } from './mirror.ts';

/** A cut contains ACLs and SCRAM credentials, so even reading one requires the permission that can change them. */
const common = {
  since: FEATURE_LEVEL.standbys,
  access: [{ operation: 'alter', on: 'cluster' }],
} as const;

const name = () => string(255);
/** Identifies one item of the followed metadata, such as a user, or the offsets of a group in a topic. */
export const itemKey = () => string(2 ** 18);
/** The metadata records that describe an item, or null if it was removed. */
export const itemData = () => bytes(2 ** 22).nullable();
const items = () => array(struct({ key: itemKey(), data: itemData() }));

/** What a standby's source knows about one partition of the held cut. */
export const heldPositionFields = { partition: int32(), stableOffset: int64(), endOffset: int64() };

/** One partition of a cut. */
export const cutPositionFields = {
  ...heldPositionFields,
  /** The log start offset before the metadata of the cut was read, so no group of the cut needs earlier records. */
  startOffset: int64(),
  /** The source's leader epoch of the record before `endOffset`. */
  lastEpoch: int32(),
  /** The producers whose transaction is committed, although its marker may follow `endOffset`. */
  committingProducerIds: array(int64()),
};

/** Registers a standby or renews its hold, takes a cut, and returns how it differs from the response `baseId`. */
export const TakeStandbyCut = api({
  ...common,
  key: 10140,
  name: 'TakeStandbyCut',
  action: { action: 'copy', role: 'standby-source', isStep: true },
  request: struct({
    name: name(),
    targetClusterId: name(),
    holdMs: int64(),
    topicPatterns: patterns(),
    groupPatterns: patterns(),
    baseId: name(),
  }),
  response: struct({
    id: string(),
    /** True if the controller does not know the base, and returns everything. */
    isFull: bool(),
    /** The reason why no cut was taken. Only the topics are then up to date. */
    problem: string(),
    metadataIndex: int64(),
    timeMs: int64(),
    /** Describes the queues and applications of which the selection excludes a part. */
    notes: array(string()),
    topics: array(
      struct({
        name: string(),
        topicId: uuid(),
        isSelected: bool(),
        partitions: int32(),
        configs: array(struct({ name: string(), value: string().nullable(), configSource: int8() })),
        lineage: lineage(),
      }),
    ),
    removedTopicIds: array(uuid()),
    positions: array(struct({ topicId: uuid(), ...cutPositionFields, compactedOffset: int64() })),
    /** The number of pages of items, of which this response has the first. */
    pages: int32(),
    items: items(),
  }),
});

/** Returns a further page of a cut. Fails with RESOURCE_NOT_FOUND after another cut or a controller failover. */
export const ReadStandbyCut = api({
  ...common,
  key: 10141,
  name: 'ReadStandbyCut',
  action: { action: 'copy', role: 'standby-source', isStep: true },
  request: struct({ name: name(), id: name(), page: int32() }),
  response: struct({ items: items() }),
});

/** Tells the source which cut its standby holds. `positions` may omit those that it has accepted before. */
export const ReportStandbyCut = api({
  ...common,
  key: 10142,
  name: 'ReportStandbyCut',
  action: { action: 'copy', role: 'standby-source', isStep: true },
  request: struct({
    name: name(),
    targetClusterId: name(),
    metadataIndex: int64(),
    timeMs: int64(),
    positions: array(struct({ topicId: uuid(), ...heldPositionFields })),
  }),
  response: struct({}),
});

/** What a source stores about a standby. `metadataIndex` and `timeMs` are those of the held cut, or -1. */
export const standbyFields = {
  name: name(),
  targetClusterId: name(),
  /** The hold lapses this long after `renewedMs`. */
  holdMs: int64(),
  renewedMs: int64(),
  metadataIndex: int64(),
  timeMs: int64(),
};

/** Lists the standbys of this cluster, and what they hold of some topics. The read is linearizable. */
export const DescribeStandbys = api({
  ...common,
  key: 10143,
  name: 'DescribeStandbys',
  action: 'view',
  access: [
    { operation: 'describe', on: 'cluster', when: ({ topics }) => topics.length === 0 },
    { operation: 'describe', on: 'topic', named: 'topics.name', isWhole: true },
  ],
  request: struct({ topics: array(struct({ name: string() }), 1000) }),
  response: struct({
    nowMs: int64(),
    /** A cut with this index or a later one has every transaction that was committed before the request. */
    metadataIndex: int64(),
    standbys: array(
      struct({
        ...standbyFields,
        /** Omits the topics that the standby does not select. */
        topics: array(
          struct({ name: string(), topicId: uuid(), partitions: array(struct(heldPositionFields)) }),
        ),
      }),
    ),
  }),
});

/** Stores changed metadata in the target. With `cut`, the same entry makes that cut the held one. */
export const StoreStandbyCut = api({
  ...common,
  key: 10144,
  name: 'StoreStandbyCut',
  action: { action: 'copy', role: 'standby-target', isStep: true },
  request: struct({
    mirror: name(),
    epoch: int32(),
    /** Grows with each request of an epoch, so that a delayed request cannot undo a later one. */
    sequence: int64(),
    /** The caller and the super users. The node that receives the request sets them. */
    keptPrincipals: array(string()),
    items: items(),
    cut: struct({
      metadataIndex: int64(),
      timeMs: int64(),
      syncedMs: int64(),
      /** The number of copies in the cut. If the target counts fewer, one has been deleted there. */
      topicCount: int32(),
      /** The copies that are new or have changed, with the partitions that have. */
      topics: array(
        struct({
          topicId: uuid(),
          configs: array(struct({ name: string(), value: string().nullable() }), 200),
          partitions: array(struct(cutPositionFields)),
        }),
      ),
      /** The copies that the held cut has, and this one does not. */
      droppedTopicIds: array(uuid()),
      /** The copies of topics that the source has deleted. */
      deletedTopicIds: array(uuid()),
    }).nullable(),
    /** True if the caller does not administer the target. The node that receives the request sets it. */
    isFromFeeder: bool().sinceProtocol(FEATURE_LEVEL.roles).optional(),
  }),
  /** Describes the items and the configs of topics that the target does not follow, under their key or topic id. */
  response: struct({ notes: array(struct({ key: itemKey(), text: string() })) }),
});

const heldCut = struct({
  isSealed: bool(),
  /** False before the first cut, after a copy was deleted, and between the pages of a large change. */
  isWhole: bool(),
  metadataIndex: int64(),
  /** The time of the cut by the source's clock, and by the target's. Both are -1 before the first cut. */
  timeMs: int64(),
  syncedMs: int64(),
  topics: array(
    struct({
      name: string(),
      topicId: uuid(),
      sourceTopicId: uuid(),
      partitions: array(struct(cutPositionFields)),
    }),
  ),
  itemKeys: array(itemKey(), 10_000_000),
});

/** Returns the cut that the target holds, or null if the mirror is no standby. */
export const DescribeHeldCut = api({
  ...common,
  key: 10145,
  name: 'DescribeHeldCut',
  action: { action: 'copy', role: 'standby-target', isStep: true },
  request: struct({ mirror: name(), withItemKeys: bool() }),
  response: struct({ cut: heldCut.nullable() }),
});

/** Stops the cuts of a standby and resets its metadata to the held one, or lets the cuts continue. */
export const SealStandby = api({
  ...common,
  key: 10146,
  name: 'SealStandby',
  action: 'manage',
  request: struct({ mirror: name(), isSealed: bool() }),
  response: heldCut,
});

/** Removes what this cluster holds for a standby of this name, as its source or as its target. */
export const RetireStandby = api({
  ...common,
  key: 10147,
  name: 'RetireStandby',
  action: 'manage',
  request: struct({ name: name() }),
  response: struct({ wasSource: bool(), wasTarget: bool() }),
});

/** Gives a name to the newest hidden copy of a topic that the source has deleted. */
export const RecoverTopic = api({
  ...common,
  key: 10148,
  name: 'RecoverTopic',
  action: 'manage',
  access: [...common.access, { operation: 'read', on: 'topic', named: 'topic', isWhole: true }],
  request: struct({ topic: name(), newName: name() }),
  /** The stopped mirror to which the topic now belongs. */
  response: struct({ mirror: string() }),
});

export type TakenCut = ResponseOf<typeof TakeStandbyCut>;
export type CutItem = TakenCut['items'][number];
export type HeldCut = ResponseOf<typeof SealStandby>;
export type CutPosition = HeldCut['topics'][number]['partitions'][number];
export type StoreCutRequest = RequestOf<typeof StoreStandbyCut>;

const RECOVERY_SUFFIX = '.recovered';

/** Returns the name of the mirror, without a process, that holds the recovered topics of a standby. */
export const recoveryMirrorOf = (mirror: string): string => mirror.slice(0, 90) + RECOVERY_SUFFIX;
export const isRecoveryMirror = (mirror: string): boolean => mirror.endsWith(RECOVERY_SUFFIX);

/** Splits items into pages of about `bytesMax`. There is always a page, and a larger item has its own. */
export function pagesOf(all: readonly CutItem[], bytesMax: number): CutItem[][] {
  const pages: CutItem[][] = [[]];
  let sizeBytes = 0;
  for (const item of all) {
    const itemBytes = item.key.length + (item.data?.length ?? 0);
    if (sizeBytes > 0 && sizeBytes + itemBytes > bytesMax) {
      pages.push([]);
      sizeBytes = 0;
    }
    pages.at(-1)?.push(item);
    sizeBytes += itemBytes;
  }
  return pages;
}
