/** After a forced promotion, no id that the lost primary has issued beyond the cut names something else. */

import { describe, expect, test } from 'vitest';
import { string } from '../../src/client/index.ts';
import { firstOffsetOf } from '../../src/core/cluster/metadata/sections/topics.ts';
import { decodeSnapshot, encodeSnapshot } from '../../src/core/cluster/metadata/snapshot.ts';
import { EMPTY_IMAGE } from '../../src/node/metadata.ts';
import { loadFormat } from '../../src/schemas/registry/formats/index.ts';
import { register } from '../../src/schemas/registry/registering.ts';
import { SchemasTopic } from '../../src/schemas/registry/schemas-topic.ts';
import { linkOf, type Side } from './links.ts';
import { between } from './support.ts';

const FLOOR = 3e9;

await loadFormat('AVRO');

/** Returns a function that registers the first schema of a subject, through a registry that has just started. */
function registryOf({ machine }: Side): (subject: string) => Promise<number> {
  const limits = { workMax: 1e6, regexSizeMax: 1000 };
  const topic = new SchemasTopic(machine.client(), machine.machine.platform, limits);
  return async (subject) => {
    const text = JSON.stringify({ type: 'fixed', name: subject.replace(/\W/g, ''), size: 1 });
    return (
      await topic.change((state) => register(state, subject, { type: 'AVRO', text, references: [] }, {}))
    ).id;
  };
}

/** Adds jobs whose topics do not exist before, and returns their ids. */
async function addFirstJobs({ client }: Pick<Side, 'client'>, value: string): Promise<string[]> {
  const added = [
    await client.queue<string>('q').add(value, { priority: 'high' }),
    await client.queue<string>('fresh').add(value),
    await client.queue<string>('fresh').add(value, { delayMs: 3_000 }),
  ];
  return added.map(({ id }) => id);
}

describe('after a forced promotion', () => {
  test(
    'job topics and partitions that the cut lacks start beyond the lost ones',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const link = linkOf(scene, source, target);
      await source.client.queue<string>('q').add('old');
      await (await link.run()).kill();
      const lost = await addFirstJobs(source, 'lost');
      await source.admin.createPartitions('t', 2);
      await source.producer.send({ topic: 't', partition: 1, key: 'k', value: 'lost' });
      await link.force();
      const ids = await addFirstJobs(target, 'new');
      expect(ids.filter((id) => lost.includes(id))).toEqual([]);
      const ran: string[] = [];
      for (const name of ['q', 'fresh'])
        target.client.queue<string>(name).work(({ value }) => void ran.push(value));
      const seen: (string | null)[] = [];
      void (async () => {
        for await (const { value } of target.client.subscribe('t', { value: string, from: 'earliest' }))
          seen.push(value);
      })();
      const back = linkOf(scene, target, source);
      expect((await back.reverse()).warnings).toEqual([]);
      await back.run();
      await target.admin.createPartitions('t', 3);
      await target.producer.send({ topic: 't', partition: 1, key: 'k', value: 'new' });
      await sleep(20_000);
      expect({ ran: ran.sort(), seen }).toEqual({ ran: ['new', 'new', 'new', 'old'], seen: ['new'] });
      for (const side of [target, source])
        expect(await side.read('t', 'read_committed', 1)).toMatchObject([{ offset: FLOOR, value: 'new' }]);
      expect((await source.admin.describeMirrors())[0]?.topics.flatMap(({ warnings }) => warnings)).toEqual(
        [],
      );
      const image = decodeSnapshot(Buffer.concat([...encodeSnapshot(target.image())]), 1, EMPTY_IMAGE);
      const topic = image.topicByName('t');
      expect(topic?.partitions.map(({ partition }) => firstOffsetOf(topic, partition))).toEqual([
        undefined,
        FLOOR,
        FLOOR,
      ]);
      expect(image.offsetFloor).toBe(FLOOR);
    }),
    60_000,
  );

  test(
    'the floor returns with a planned failback',
    between(async (scene) => {
      const { source, target } = scene;
      const [link, back] = [linkOf(scene, source, target), linkOf(scene, target, source)];
      await (await link.run()).kill();
      await link.force();
      await back.reverse();
      await back.run();
      await back.switchOver();
      expect((await source.toolOf().client.queue<string>('fresh').add('new')).id).toMatch(`-${FLOOR}`);
    }),
  );

  test(
    'offsets are skipped although the reversed mirror has never run',
    between(async (scene) => {
      const { source, target } = scene;
      const [link, back] = [linkOf(scene, source, target), linkOf(scene, target, source)];
      await source.write('t', 'a');
      await link.run();
      await link.switchOver();
      await back.reverse();
      await target.toolOf().write('t', 'lost');
      expect((await back.force()).warnings).toEqual([expect.stringContaining('its first cut')]);
      const tool = source.toolOf();
      await tool.write('t', 'new');
      expect(await tool.lines('t')).toEqual(['0:a', `${101e9}:new`]);
      expect((await link.reverse()).warnings).toEqual([]);
    }),
  );

  for (const hasSchemas of [true, false])
    test(
      `schema ids are skipped once, if the cut has ${hasSchemas ? 'some' : 'no'} schemas`,
      between(async (scene) => {
        const { source, target } = scene;
        const link = linkOf(scene, source, target);
        const onPrimary = registryOf(source);
        if (hasSchemas) await onPrimary('kept');
        await (await link.run()).kill();
        const lost = await onPrimary('lost');
        await link.force();
        const onPromoted = registryOf(target);
        const id = await onPromoted('next');
        expect(id).toBeGreaterThanOrEqual(lost + 1000);
        expect(await onPromoted(':.other:first')).toBeGreaterThan(1000);
        expect(await registryOf(target)('later')).toBe(id + 1);
      }),
    );

  test(
    'a queue runs although a consumer on the standby has used the name of its group',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const link = linkOf(scene, source, target);
      const mirror = await link.run();
      const consumer = target.client.consumer({ group: 'q', value: string, from: 'earliest' });
      consumer.subscribe('t');
      const outcome = consumer.run(() => {}).catch((error: unknown) => error);
      await sleep(3_000);
      const queue = source.client.queue<string>('q');
      const worker = queue.work(() => {});
      await queue.add('done');
      await sleep(3_000);
      await worker.close();
      await queue.add('waiting');
      await sleep(3_000);
      await mirror.kill();
      await link.force();
      const ran: string[] = [];
      target.client.queue<string>('q').work(({ value }) => void ran.push(value));
      await sleep(60_000);
      expect(ran).toEqual(['waiting']);
      expect(await Promise.race([outcome, sleep(1)])).toBeInstanceOf(Error);
      expect(target.image().groups.get('q')?.kind).toBe('share');
    }),
  );
});
