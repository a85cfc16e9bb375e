/** The cost of many subscriptions for the node: its heap, and the length of one event loop iteration. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { FROM } from '../../../src/core/protocol/messages/subscribe.ts';
import { ANONYMOUS } from '../../../src/core/security/principal.ts';
import type { RequestContext } from '../../../src/core/server/apis/request-context.ts';
import {
  type OpenRequest,
  requestedFilter,
  sizeOf,
  withPartitions,
} from '../../../src/live/handlers/subscribe-request.ts';
import { STEPS_PER_SLICE } from '../../../src/live/subscriptions/slices.ts';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import { keysOf, simulated, TOPIC } from './support.ts';

const REQUEST: OpenRequest = {
  topic: TOPIC,
  partitions: [],
  from: FROM.earliest,
  isolationLevel: 0,
  keys: [],
  keyPrefixes: [],
  creditBytes: 0,
};
const texts = (count: number, text: (index: number) => string) =>
  keysOf(...Array.from({ length: count }, (_, index) => text(index)));

const newCaller = () =>
  ({
    clientId: null,
    caller: { principal: ANONYMOUS, remote: 'test', onClose() {} },
  }) as unknown as RequestContext;

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().heapUsed;
}

test.each<[string, number, number, (id: number) => Partial<OpenRequest>]>([
  ['one key', 2000, 1, (id) => ({ keys: keysOf(`${id}`) })],
  ['partitions in which they are behind', 500, 30, (id) => ({ keys: keysOf(`${id}`) })],
  [
    'keys with control characters',
    4,
    1,
    (id) => ({ keys: texts(5000, (key) => `${id} ${key}`.padEnd(99, '\x01')) }),
  ],
  [
    'keys that two of them share',
    4,
    1,
    (id) => ({ keys: texts(5000, (key) => `${key ? id >> 1 : id} ${key}`) }),
  ],
  [
    'prefixes',
    4,
    1,
    (id) => ({ keyPrefixes: texts(4096, (key) => `${id} ${key.toString(2).padStart(12)}`) }),
  ],
])('subscriptions with %s are charged at least the heap that they need', (_, count, partitions, fieldsOf) =>
  simulated(
    async ({ cluster, send, sleep }) => {
      const { subscribers } = cluster.member(1).node as OdradekNode;
      for (let partition = 0; partition < partitions; partition++) await send('k', 'v', partition);
      const before = heapBytes();
      let chargedBytes = 0;
      await Promise.all(
        Array.from({ length: count }, async (_, id) => {
          const request = { ...REQUEST, ...fieldsOf(id) };
          chargedBytes += withPartitions(sizeOf(requestedFilter(request), 0, null), partitions).bytes;
          await subscribers.open(newCaller(), request, () => {});
        }),
      );
      await sleep();
      const usedBytes = heapBytes() - before;
      expect(usedBytes).toBeLessThan(chargedBytes);
    },
    { partitions },
  )(),
);

test(
  'a record for many readers is delivered over several event loop iterations, and in order',
  simulated(async ({ cluster, send, sleep }) => {
    const { subscribers, platform } = cluster.member(1).node as OdradekNode;
    const received = Array.from({ length: 3 * STEPS_PER_SLICE }, (): number[] => []);
    let [inIteration, inIterationMax] = [0, 0];
    await Promise.all(
      received.map((offsets, id) =>
        subscribers.open(
          newCaller(),
          { ...REQUEST, keys: id % 2 ? keysOf('k', `${id}`) : [], creditBytes: 1e6 },
          ({ bytes, partitions }) => {
            if (bytes === 0) return;
            offsets.push(partitions[0]?.nextOffset ?? -1);
            if (inIteration++ === 0)
              platform.timers.soon(() => {
                inIteration = 0;
              });
            inIterationMax = Math.max(inIterationMax, inIteration);
          },
        ),
      ),
    );
    await sleep();
    for (let record = 0; record < 3; record++) await send('k');
    await sleep();
    expect(new Set(received.map((offsets) => offsets.join()))).toEqual(new Set(['1,2,3']));
    expect(inIterationMax).toBeLessThan(2 * STEPS_PER_SLICE);
  }),
);
