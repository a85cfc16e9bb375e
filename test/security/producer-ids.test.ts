import fc from 'fast-check';
import { expect, test } from 'vitest';
import { nodeDigests } from '../../src/platform/crypto/digests.ts';
import {
  END_USER_IDS_START,
  endUserProducerId,
  OWNED_IDS_START,
} from '../../src/protocol/records/producer-id-ranges.ts';
import { readBatchHeader } from '../../src/protocol/records/record-batch.ts';
import { ownedProducerId, ownsProducerId, storedProducerId } from '../../src/security/producer-ids.ts';
import { ProducerStates } from '../../src/storage/log/producers/producer-states.ts';
import { batch, TestNode, TOPIC } from '../storage/log/support.ts';

test('an owned id is a safe integer in its range, for any serial number', () => {
  fc.assert(
    fc.property(fc.string(), fc.maxSafeNat(), (name, serial) => {
      const id = ownedProducerId(nodeDigests, name, serial);
      expect(Number.isSafeInteger(id) && id >= OWNED_IDS_START && id < END_USER_IDS_START).toBe(true);
      expect(ownsProducerId(nodeDigests, name, id)).toBe(true);
      expect(ownsProducerId(nodeDigests, name, id + 2 ** 51)).toBe(false);
    }),
    { examples: [['', 2 ** 32 - 1]] },
  );
});

test('the ids of end users end at the largest safe integer', () => {
  expect(
    [0, 255].map((byte) => new Uint8Array(8).fill(byte)).map((bytes) => endUserProducerId(bytes, bytes)),
  ).toEqual([END_USER_IDS_START, Number.MAX_SAFE_INTEGER]);
});

test('a stored id depends on the secret, the principal and the id', () => {
  const inputs = [
    ['s', 'a', 1],
    ['t', 'a', 1],
    ['s', 'b', 1],
    ['s', 'a', 2],
  ] as const;
  expect(
    new Set(inputs.map(([secret, name, id]) => storedProducerId(nodeDigests, secret, name, id))).size,
  ).toBe(4);
});

test("end users evict only each other's producer state, also after it is loaded from a snapshot", () => {
  let states = new ProducerStates(2);
  const append = (producerId: number) => {
    const bytes = batch(['x'], { producerId, producerEpoch: 0, baseSequence: 0 });
    states.update(readBatchHeader(bytes), bytes, 0);
  };
  for (const id of [1, OWNED_IDS_START, END_USER_IDS_START]) append(id);
  states = states.replacedBy(states.entries());
  for (let number = 1; number <= 5; number++) append(END_USER_IDS_START + number);
  expect(states.entries().map(({ producerId }) => producerId)).toEqual([
    1,
    OWNED_IDS_START,
    END_USER_IDS_START + 4,
    END_USER_IDS_START + 5,
  ]);
  states.expire(1);
  expect(states.size).toBe(0);
});

const first = (producerId: number) => batch(['x'], { producerId, producerEpoch: 0, baseSequence: 0 });
const storedId = (name: string, id: number) => storedProducerId(nodeDigests, 'secret', name, id);

test('an end user who starts many producers evicts its own states, not those of the others', () => {
  const states = new ProducerStates(50);
  const ids = [storedId('ada', 1), ...Array.from({ length: 100 }, (_, id) => storedId('eve', id))];
  for (const bytes of ids.map(first)) states.update(readBatchHeader(bytes), bytes, 0);
  expect(states.entries().map(({ producerId }) => producerId)).toEqual([ids[0], ...ids.slice(-32)]);
});

test('a node limits the states of end users over all its logs, and takes them from the largest', async () => {
  const node = new TestNode(1, {}, { endUsersProducersMax: 10 });
  const directory = await node.open();
  const logs = await node.settle(
    Promise.all([0, 1, 2].map((index) => directory.create(TOPIC, index, node.config))),
  );
  for (const [index, log] of logs.entries()) {
    log.appendAsLeader(first(1), 0, 1000);
    for (let user = 0; user < 2 + 10 * index; user++)
      log.appendAsLeader(first(storedId(`${user}`, 1)), 0, 1000);
  }
  await node.world.runUntil(() => false, 6000);
  expect(logs.map((log) => log.producers().length - 1)).toEqual([2, 4, 4]);
  expect(logs.map((log) => log.producer(1))).not.toContain(undefined);
  expect(logs[2]?.producer(storedId('21', 1))).toBeDefined();
});
