/** What a source last told a standby, and how a later state differs from it. */

import { type CutSources, cutWhilePaused, gather, type Offsets } from '../../backups/coordinator/cut.ts';
import { type PartitionKey, partitionKey } from '../../core/cluster/coordinator/partitions.ts';
import { withoutIgnoredCompression } from '../../core/cluster/metadata/ignored-compression.ts';
import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { lineageOf } from '../../core/cluster/metadata/lineage.ts';
import { isNamed } from '../../core/cluster/metadata/sections/topics.ts';
import { effectiveTopicConfigs } from '../../core/cluster/metadata/topic-config.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { EMPTY_IMAGE } from '../../node/metadata.ts';
import { type Selection, type StandbyPatterns, selectionOf } from '../metadata/standby-selection.ts';
import type { TakenCut } from '../protocol/messages/standby.ts';

type Position = TakenCut['positions'][number];

export interface View {
  /** The latest topics. They are newer than `cut` if no cut could be taken. */
  readonly listed: Selection;
  readonly cut: Selection;
  readonly positions: ReadonlyMap<PartitionKey, Position>;
  /** The reason why `cut` is not new, or the empty string. */
  readonly problem: string;
}

const NONE = { include: [], exclude: [] };
const NOTHING = selectionOf(EMPTY_IMAGE, { topicPatterns: NONE, groupPatterns: NONE });

export const EMPTY_VIEW: View = { listed: NOTHING, cut: NOTHING, positions: new Map(), problem: '' };

/** Takes a cut. `listed` is of a committed image that contains the standby's hold. */
export async function viewOf(
  sources: CutSources,
  patterns: StandbyPatterns,
  listed: Selection,
  last: View,
): Promise<View> {
  try {
    const early = await gather(sources, [...listed.topics.values()], listed.image.index);
    const positions = unchanged(last, listed, early);
    if (positions) return { listed, cut: listed, positions, problem: '' };
    let selected = listed;
    const { cut } = await cutWhilePaused(sources, listed.image, (image) => {
      if (selected.image !== image) selected = selectionOf(image, patterns);
      return [...selected.topics.values()];
    });
    const taken = cut.topics
      .flatMap(({ partitions }) => partitions)
      .map((position) => {
        const key = partitionKey(position.topicId, position.partition);
        return [key, { ...position, startOffset: early.get(key)?.startOffset ?? 0 }] as const;
      });
    return { listed: selected, cut: selected, positions: new Map(taken), problem: '' };
  } catch (error) {
    if (!(error instanceof KafkaError && error.code === 'LEADER_NOT_AVAILABLE')) throw error;
    return { ...last, listed, problem: error.message };
  }
}

/** If no log has grown and no transaction has moved since the last cut, its positions fit the later metadata too. */
function unchanged(
  last: View,
  listed: Selection,
  offsets: ReadonlyMap<PartitionKey, Offsets>,
): View['positions'] | undefined {
  if (last.cut.image.openTransactions !== listed.image.openTransactions) return undefined;
  const positions = new Map<PartitionKey, Position>();
  for (const [key, now] of offsets) {
    const before = last.positions.get(key);
    if (before?.endOffset !== now.endOffset || before.lastEpoch !== now.lastEpoch) return undefined;
    positions.set(key, { ...before, ...now });
  }
  return positions;
}

/** Returns the topics and positions that have changed. */
export function differenceOf(
  before: View,
  after: View,
): Pick<TakenCut, 'topics' | 'removedTopicIds' | 'positions'> {
  const [old, { image, topics }] = [before.listed, after.listed];
  const isChanged = (topic: TopicImage) => {
    const known = old.image.topics.get(topic.id);
    return (
      known?.name !== topic.name ||
      known.configs !== topic.configs ||
      known.partitions.length !== topic.partitions.length ||
      lineageOf(old.image, topic.id).restoredMs !== lineageOf(image, topic.id).restoredMs ||
      old.topics.has(topic.id) !== topics.has(topic.id) ||
      old.image.topicDefaults !== image.topicDefaults
    );
  };
  const describe = ({ name, id, partitions, configs }: TopicImage): TakenCut['topics'][number] => ({
    name,
    topicId: id,
    isSelected: topics.has(id),
    partitions: partitions.length,
    configs: (topics.has(id)
      ? effectiveTopicConfigs(withoutIgnoredCompression(configs, image.featureLevel), image.topicDefaults)
      : []
    ).map(({ definition, value, source }) => ({ name: definition.name, value, configSource: source })),
    lineage: lineageOf(image, id) as TakenCut['topics'][number]['lineage'],
  });
  const isListed = (topic: TopicImage | undefined) => topic !== undefined && isNamed(topic);
  return {
    topics: [...image.topics.values()].filter((topic) => isListed(topic) && isChanged(topic)).map(describe),
    removedTopicIds: [...old.image.topics.values()]
      .filter((topic) => isListed(topic) && !isListed(image.topics.get(topic.id)))
      .map(({ id }) => id),
    positions: [...after.positions].flatMap(([key, now]) =>
      isEqual(before.positions.get(key), now) ? [] : now,
    ),
  };
}

const isEqual = (a: Position | undefined, b: Position): boolean =>
  a?.endOffset === b.endOffset &&
  a.startOffset === b.startOffset &&
  a.stableOffset === b.stableOffset &&
  a.lastEpoch === b.lastEpoch &&
  a.compactedOffset === b.compactedOffset &&
  a.committingProducerIds.join() === b.committingProducerIds.join();
