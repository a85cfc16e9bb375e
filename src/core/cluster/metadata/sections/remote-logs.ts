/** The part of the cluster metadata that describes the remote tier of each partition (KIP-405). */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { remoteContent } from '../../../protocol/messages/alter-remote-log.ts';
import { int32, int64, string, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import { topics } from './topics.ts';

const since = FEATURE_LEVEL.tieredStorage;

const records = {
  /** Replaces the whole state of a partition's remote tier, which manifests keep small. */
  RemoteLog: {
    id: 70,
    since,
    fields: struct({
      topicId: uuid(),
      partition: int32(),
      /** Grows with every change. */
      version: int64(),
      /** An upload that began at a lower metadata index can no longer be committed. */
      fenceIndex: int64(),
      ...remoteContent,
    }),
  },
  /** Names the marker object by which nodes recognize the store that holds the cluster's data. */
  RemoteStore: { id: 71, since, fields: struct({ storeId: string() }) },
};

/** The state of a partition's remote tier. */
export type RemoteLogImage = Omit<FieldsOf<typeof records, 'RemoteLog'>, 'topicId' | 'partition'>;
/** The offsets and objects of a partition's remote tier. */
export type RemoteContent = Omit<RemoteLogImage, 'version' | 'fenceIndex'>;
/** A reference to a segment or a manifest in the object store. */
export type RemoteEntry = RemoteLogImage['entries'][number];

/** The state of a partition that has uploaded nothing. */
export const EMPTY_REMOTE_LOG: RemoteLogImage = {
  version: 0,
  fenceIndex: 0,
  startOffset: 0,
  endOffset: 0,
  lastEpoch: -1,
  entries: [],
};

export const remoteLogs = section({
  empty: {
    /** The remote tiers, keyed by topic id and partition. */
    remoteLogs: persistentMap<string, PersistentMap<number, RemoteLogImage>>(),
    /** The id of the object store, or an empty string before the first upload. */
    remoteStoreId: '',
  },
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    RemoteLog({ remoteLogs }, { type, topicId, partition, ...state }) {
      const partitions = remoteLogs.get(topicId) ?? persistentMap<number, RemoteLogImage>();
      return { remoteLogs: remoteLogs.set(topicId, partitions.set(partition, state)) };
    },
    RemoteStore: (_, { storeId }) => ({ remoteStoreId: storeId }),
    RemoveTopic: ({ remoteLogs }, { topicId }) => ({ remoteLogs: remoteLogs.delete(topicId) }),
  },

  *recordsOf({ remoteLogs, remoteStoreId }) {
    if (remoteStoreId !== '') yield { type: 'RemoteStore', storeId: remoteStoreId };
    for (const [topicId, partitions] of inOrder(remoteLogs))
      for (const [partition, state] of inOrder(partitions))
        yield { type: 'RemoteLog', topicId, partition, ...state };
  },
});

type State = Pick<typeof remoteLogs.empty, 'remoteLogs'>;

/** Returns the state of a partition's remote tier. */
export function remoteLogIn(image: State, topicId: string, partition: number): RemoteLogImage {
  return image.remoteLogs.get(topicId)?.get(partition) ?? EMPTY_REMOTE_LOG;
}

/** Returns a store id that may replace `formerId`. Only a node that has found the former marker knows that id. */
export const successorId = (id: string, formerId: string): string => `${id}_${formerId.split('_')[0]}`;

/** True if objects in the store with this id may be committed. */
export function acceptsStore(
  image: typeof remoteLogs.empty & { readonly featureLevel: number },
  storeId: string,
): boolean {
  const { remoteStoreId, featureLevel } = image;
  if (storeId === remoteStoreId || !hasRemoteData(image)) return true;
  return featureLevel >= FEATURE_LEVEL.tierOwnership && storeId.endsWith(successorId('', remoteStoreId));
}

/** True if any partition has records in the object store. */
export function hasRemoteData(image: State): boolean {
  return !image.remoteLogs.every((partitions) => partitions.every(({ entries }) => entries.length === 0));
}

/** Returns the highest offset up to `offset` at which a remote tier can end. Its objects cannot be split. */
export function rewindOffsetIn({ startOffset, entries }: RemoteContent, offset: number): number {
  const entry = entries.find(({ baseOffset, endOffset }) => baseOffset <= offset && offset < endOffset);
  return entry ? Math.min(offset, Math.max(entry.baseOffset, startOffset)) : offset;
}
