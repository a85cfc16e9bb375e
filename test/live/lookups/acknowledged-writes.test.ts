/** A lookup sees every write that was acknowledged before it began. */

import { expect, test } from 'vitest';
import { simulated, TOPIC } from './support.ts';

const topicConfig = { 'key.index.enable': 'true' };

test(
  'a deposed leader does not return its own older value',
  simulated(
    { topicConfig, nodes: 3, config: { limits: { electionTimeoutMs: 3000 } } },
    async ({ world, cluster, client, leaderId, send, page, get, sleep }) => {
      await send('a', 'old');
      const deposed = leaderId();
      const { machine, node } = cluster.member(deposed);
      const others = cluster.nodes
        .map((member) => member.machine.name)
        .filter((name) => name !== machine.name);
      world.network.cut([machine.name], others);
      while ([deposed, -1].includes(leaderId())) await sleep(10);
      await sleep(100);
      await client.producer().send({ topic: TOPIC, key: 'a', value: 'new' });
      expect(node?.replicas.isFenced).toBe(false);
      await expect(page({}, deposed)).rejects.toMatchObject({ code: 'BROKER_NOT_AVAILABLE' });
      expect(await get(['a'], leaderId())).toEqual(['new']);
    },
  ),
);

test(
  'a commit is visible before its markers are written',
  simulated({ topicConfig }, async ({ cluster, client, send, get, sleep }) => {
    await send('a', 'old');
    const writer = client.producer({ transactionalId: 'writer' });
    const { found } = await (cluster.member(1).node ?? expect.fail()).transactions.withMarkersPaused(
      async () => {
        await writer.transaction((transaction) => transaction.send({ topic: TOPIC, key: 'a', value: 'new' }));
        const found = get(['a']);
        await sleep(3000);
        return { found };
      },
    );
    expect(await found).toEqual(['new']);
  }),
);

test(
  'a record that only the leader has acknowledged is waited for',
  simulated({ topicConfig, nodes: 3 }, async ({ cluster, client, leaderId, send, get, sleep }) => {
    await send('a', 'old');
    const writer = client.producer({ acks: 1 });
    await writer.send({ topic: TOPIC, key: 'a', value: 'older' });
    const followers = cluster.nodes.filter((member) => member !== cluster.member(leaderId()));
    for (const { machine } of followers) machine.disk.disturb({ writeMs: 50, syncMs: 50 });
    await sleep(500);
    await writer.send({ topic: TOPIC, key: 'a', value: 'new' });
    expect(await get(['a'], leaderId())).toEqual(['new']);
  }),
);
