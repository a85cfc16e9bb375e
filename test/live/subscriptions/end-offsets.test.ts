import { expect, test, vi } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { FROM } from '../../../src/core/protocol/messages/subscribe.ts';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import { simulated, TOPIC } from './support.ts';

test(
  'a deposed leader does not start a reader at its own end of the log',
  simulated(
    async ({ world, cluster, client, leaderId, subscribe, send, sleep }) => {
      await send('k', 'old');
      const deposed = leaderId();
      const { machine, node } = cluster.member(deposed);
      const names = cluster.nodes.map((member) => member.machine.name);
      world.network.cut(
        [machine.name],
        names.filter((name) => name !== machine.name),
      );
      while ([deposed, -1].includes(leaderId())) await sleep(10);
      const writer = client.producer();
      await sleep(100);
      await writer.send({ topic: TOPIC, key: 'k', value: 'new' });
      expect(node?.replicas.isFenced).toBe(false);
      await expect(subscribe({ from: FROM.latest }, deposed)).rejects.toThrow('another node');
    },
    { nodes: 3, config: { limits: { electionTimeoutMs: 3000 } } },
  ),
);

/** Makes a leader behave like a new one, whose high watermark is still `offset`. Returns a function that ends that. */
function holdHighWatermark({ replicas }: OdradekNode, offset: number): () => void {
  const [fetch, listOffset] = [replicas.fetch.bind(replicas), replicas.listOffset.bind(replicas)];
  const spies = [
    vi.spyOn(replicas, 'listOffset').mockImplementation(async (...request) => ({
      ...(await listOffset(...request)),
      errorCode: ERROR_CODE.OFFSET_NOT_AVAILABLE,
    })),
    vi.spyOn(replicas, 'fetch').mockImplementation(async (request) => {
      const response = await fetch(request);
      const isAtEnd = (request.topics[0]?.partitions[0]?.fetchOffset ?? 0) >= offset;
      for (const fetched of response.responses.flatMap(({ partitions }) => partitions))
        Object.assign(fetched, { highWatermark: offset }, isAtEnd && { records: [] });
      return response;
    }),
  ];
  return () => {
    for (const spy of spies) spy.mockRestore();
  };
}

test(
  'a table is never sent the lagging high watermark of a new leader',
  simulated(async ({ cluster, subscribe, send, sleep }) => {
    for (const key of 'abc') await send(key);
    const loading = await subscribe({ creditBytes: 1 });
    await sleep();
    const release = holdHighWatermark(cluster.member(1).node as OdradekNode, 2);
    const resumed = await subscribe({
      isTable: true,
      partitions: [{ partition: 0, offset: 2, leaderEpoch: 0 }],
    });
    for (let round = 0; round < 3; round++) await loading.returnCredit().then(() => sleep());
    expect(loading.last).toMatchObject([{ nextOffset: 2, endOffset: 3 }]);
    expect(resumed.last).toEqual([]);
    release();
    await sleep(500);
    expect([loading.values.join(), resumed.values.join()]).toEqual(['a,b,c', 'c']);
  }),
);
