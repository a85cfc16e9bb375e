import { expect, test } from 'vitest';
import type { MetadataImage, TopicImage } from '../../../src/core/cluster/metadata/image.ts';
import { persistentMap } from '../../../src/core/cluster/metadata/persistent-map.ts';
import { FEATURE_LEVEL } from '../../../src/core/protocol/feature-levels.ts';
import { RETIRED_NAMES_MAX, retireOffsets } from '../../../src/queues/metadata/job-offsets.ts';

const topic = { id: 'id', name: 'emails', configs: persistentMap([['queue.group', 'emails']]) } as TopicImage;

function retire(parts: object) {
  const empty = { retiredJobTopics: new Map(), shareStates: new Map(), topicOrigins: new Map() };
  const image = { featureLevel: FEATURE_LEVEL.standbys, index: 1e6, ...empty, ...parts };
  return retireOffsets(image as unknown as MetadataImage, [topic]);
}

test('a job topic is retired beyond the progress of its workers, once the feature level allows it', () => {
  const partitions = new Map([[0, { startOffset: 5e9, ranges: [] }]]);
  const shareStates = new Map([['emails', new Map([['id', partitions]])]]);
  expect(retire({ shareStates })).toMatchObject([{ name: 'emails', firstOffset: 6e9 }]);
  // The group was deleted first, and has taken that progress with it.
  expect(retire({ retiredJobTopics: new Map([['emails', { firstOffset: 6e9 }]]) })).toEqual([]);
  expect(retire({ featureLevel: FEATURE_LEVEL.standbys - 1 })).toEqual([]);
});

test('the name that was retired first is forgotten at the limit', () => {
  const names = Array.from({ length: RETIRED_NAMES_MAX }, (_, n) => ({
    name: `q${n}`,
    index: (n + 1) % RETIRED_NAMES_MAX,
  }));
  expect(retire({ retiredJobTopics: new Map(names.map((each) => [each.name, each])) })).toMatchObject([
    { name: `q${RETIRED_NAMES_MAX - 1}`, firstOffset: 0 },
    { name: 'emails', firstOffset: 1e9 },
  ]);
});
