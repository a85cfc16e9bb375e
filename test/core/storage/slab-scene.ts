/** A holder that never releases its slab corrupts nothing, so only the share of slabs that return shows it. */

import { onTestFinished, vi } from 'vitest';
import { Slabs } from '../../../src/core/platform/slabs.ts';
import { simulated } from '../client/support/simulated.ts';

export const VALUES = Array.from({ length: 200 }, (_, n) => `${n} `.padEnd(30_000, 'x'));

export async function slabScene() {
  const simulation = await simulated(1, 1, { limits: { tailCacheBytesMax: 2 ** 18 } });
  const { client } = simulation.program('app');
  await simulation.run(client.admin().createTopic({ name: 'a', partitions: 1, replicationFactor: 1 }));
  const lend = vi.spyOn(Slabs.prototype, 'lendToMessage');
  onTestFinished(() => lend.mockRestore());
  const producer = client.producer({ compression: 'none' });
  const send = (value: string) => simulation.run(producer.send({ topic: 'a', value }));
  /** At best about 0.7, because the simulator splits a quarter of the messages, which are then copied. */
  const returnedShare = () => {
    const { calls, contexts } = lend.mock;
    const large = calls.flatMap(([bytes], at) =>
      bytes.length > 30_000 ? { bytes, slabs: contexts[at] as Slabs } : [],
    );
    // The client has slabs too, but the node receives the first large message.
    const produced = large.filter(({ slabs }) => slabs === large[0].slabs);
    return produced.filter(({ bytes, slabs }) => !slabs.hold(bytes)).length / produced.length;
  };
  return { ...simulation, client, send, returnedShare };
}
