/** Takes cuts from the source. Each is a whole state that shares its unchanged parts with the one before. */

import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import type { RequestOf } from '../../../core/protocol/api.ts';
import { ReadStandbyCut, type TakenCut, TakeStandbyCut } from '../../protocol/messages/standby.ts';
import type { RemoteCluster } from '../remote-cluster.ts';

export type SourceTopic = TakenCut['topics'][number];
export type SourcePosition = TakenCut['positions'][number];

/** The source at one moment. If it has a `problem`, only its topics are up to date. */
export interface SourceCut extends Pick<TakenCut, 'id' | 'problem' | 'metadataIndex' | 'timeMs' | 'notes'> {
  /** Counts the cuts of this process. */
  readonly sequence: number;
  /** The time of the request, by the target's clock. */
  readonly syncedMs: number;
  /** All topics by id, also those that are not selected. */
  readonly topics: PersistentMap<string, SourceTopic>;
  /** Keyed by topic id, and then by partition. */
  readonly positions: PersistentMap<string, PersistentMap<number, SourcePosition>>;
  readonly items: PersistentMap<string, Uint8Array>;
}

export const NO_CUT: SourceCut = {
  id: '',
  sequence: 0,
  problem: '',
  metadataIndex: -1,
  timeMs: -1,
  syncedMs: -1,
  notes: [],
  topics: persistentMap(),
  positions: persistentMap(),
  items: persistentMap(),
};

/** Returns the next cut, and how it differs from `last`. @throws KafkaError */
export async function takeCut(
  source: RemoteCluster,
  request: Omit<RequestOf<typeof TakeStandbyCut>, 'baseId'>,
  last: SourceCut,
  syncedMs: number,
): Promise<{ readonly cut: SourceCut; readonly change: TakenCut }> {
  const change = await source.sendAny(TakeStandbyCut, { ...request, baseId: last.id });
  const { id, problem, metadataIndex, timeMs, notes } = change;
  const pages = [change.items];
  while (pages.length < change.pages)
    pages.push((await source.sendAny(ReadStandbyCut, { name: request.name, id, page: pages.length })).items);
  const base = change.isFull ? NO_CUT : last;
  const topics = base.topics.withMutations((next) => {
    for (const topicId of change.removedTopicIds) next.delete(topicId);
    for (const topic of change.topics) next.set(topic.topicId, topic);
  });
  const positions = base.positions.withMutations((next) => {
    for (const topicId of change.removedTopicIds) next.delete(topicId);
    for (const each of change.positions)
      next.set(
        each.topicId,
        (next.get(each.topicId) ?? persistentMap<number, SourcePosition>()).set(each.partition, each),
      );
  });
  const items = base.items.withMutations((next) => {
    // The copy keeps an item from pinning the buffer of its whole response.
    for (const { key, data } of pages.flat())
      if (data) next.set(key, new Uint8Array(data));
      else next.delete(key);
  });
  const sequence = last.sequence + 1;
  return {
    cut: { id, sequence, problem, metadataIndex, timeMs, notes, syncedMs, topics, positions, items },
    change,
  };
}
