import { expect, test } from 'vitest';
import { followInlining } from '../../src/cli/inlining.ts';
import { encodeRecords, type MetadataRecord } from '../../src/metadata/records.ts';
import { PROTOCOL_VERSION } from '../../src/protocol/protocol-version.ts';
import { uuidFrom } from '../../src/protocol/uuid.ts';
import { MetadataStore } from '../../src/server/metadata-store.ts';

const idOf = (n: number) => uuidFrom(new Uint8Array(16).fill(n));
const led = {
  replicas: [1],
  isr: [1],
  elr: [],
  leader: 1,
  leaderEpoch: 0,
  partitionEpoch: 0,
  reassignment: null,
};

function cluster() {
  const store = new MetadataStore(PROTOCOL_VERSION);
  let index = 0;
  const apply = (records: MetadataRecord[]) =>
    store.apply([{ index: ++index, payload: encodeRecords(records, PROTOCOL_VERSION) }]);
  const create = (n: number, partitions: number) =>
    apply([
      { type: 'Topic', name: `topic-${n}`, topicId: idOf(n) },
      ...Array.from(
        { length: partitions },
        (_, partition): MetadataRecord => ({ type: 'Partition', topicId: idOf(n), partition, ...led }),
      ),
    ]);
  return { store, create, remove: (n: number) => apply([{ type: 'RemoveTopic', topicId: idOf(n) }]) };
}

test('inlining changes only when the cluster passes a thousand partitions, either way', () => {
  const { store, create, remove } = cluster();
  const chosen: string[] = [];
  followInlining(store, (how) => chosen.push(how));
  create(1, 999);
  expect(chosen).toEqual(['fully']);
  create(2, 1);
  create(3, 1);
  expect(chosen).toEqual(['fully', 'sparingly']);
  remove(1);
  expect(chosen).toEqual(['fully', 'sparingly', 'fully']);
});

test.each([
  [0, []],
  [6, ['fully']],
  [1000, []],
])('a node that starts and knows of %i partitions chooses %j', (partitions, expected) => {
  const { store, create } = cluster();
  if (partitions > 0) create(1, partitions);
  const chosen: string[] = [];
  followInlining(store, (how) => chosen.push(how));
  expect(chosen).toEqual(expected);
});
