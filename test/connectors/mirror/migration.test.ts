/** What a migration leaves behind although every record is copied. */

import { describe, expect, test } from 'vitest';
import { verifyMigration } from '../../../src/connectors/mirror/verify.ts';
import { between } from './support.ts';

type Scene = Parameters<Parameters<typeof between>[0]>[0];

const only = (...include: string[]) => ({ topics: { include, exclude: [] } });

function register({ producer }: Scene['source'], subject: string, id: number, field: string) {
  const schema = JSON.stringify({ type: 'record', name: 'R', fields: [{ name: field, type: 'int' }] });
  return producer.send({
    topic: '_schemas',
    key: JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 }),
    value: JSON.stringify({ subject, version: 1, id, schema }),
  });
}

/** The source has the topic `t` of the first wave, and `payments` of the second. */
async function beginWaves({ source, start }: Scene) {
  for (const name of ['_schemas', 'payments']) await source.admin.createTopic({ name });
  await register(source, 't-value', 1, 'order');
  return start(only('t'));
}

describe('in a migration in two waves', () => {
  test(
    'the registry stays a copy until the last topic has moved',
    between(async (scene) => {
      const { source, target, start, promote } = scene;
      const first = await beginWaves(scene);
      expect(await promote()).toMatchObject({
        topics: [{ name: 't' }],
        warnings: [
          'no mirror copies these topics of the source: payments',
          expect.stringContaining('_schemas stays a read-only copy'),
        ],
      });
      await expect(register(target, 'parcels-value', 2, 'grams')).rejects.toThrow('read-only mirror');
      await register(source, 'payments-value', 2, 'cents');
      await first.stop();
      const second = await start(only('payments'));
      expect(await promote({ isStrict: true })).toMatchObject({
        topics: [{ name: '_schemas' }, { name: 'payments' }],
        warnings: [],
      });
      await second.ended;
      expect(await target.lines('_schemas')).toEqual(await source.lines('_schemas'));
    }),
  );

  test(
    'an id that both registries have issued is neither copied nor promoted',
    between(async (scene) => {
      const { source, target, start, promote, operator } = scene;
      const first = await beginWaves(scene);
      const { warnings } = await promote({ topics: ['t', '_schemas'] });
      expect(warnings).toEqual([expect.stringMatching(/same ids to different schemas.*: payments$/)]);
      await first.ended;
      await register(source, 'payments-value', 2, 'cents');
      await register(source, 'unrelated-value', 3, 'x');
      const second = await start(only('payments'));
      expect(await verifyMigration(operator.connect())).toMatchObject({
        warnings: [expect.stringContaining('lacks the schemas with the ids 2 (payments-value);')],
        errors: [],
      });

      await register(target, 'parcels-value', 2, 'grams');
      const conflict = 'other schemas than the source under the ids 2 (payments-value)';
      expect((await verifyMigration(operator.connect())).errors).toEqual([expect.stringContaining(conflict)]);
      await expect(promote({ isDryRun: true })).rejects.toThrow(conflict);
      await expect(promote()).rejects.toThrow(conflict);
      await second.stop();
      await expect(start(only('payments'))).rejects.toThrow(conflict);
    }),
  );

  test(
    'a forced promotion includes the registry, since the source is lost',
    between(async (scene) => {
      await beginWaves(scene);
      const { topics } = await scene.promote({ source: undefined });
      expect(topics).toMatchObject([{ name: '_schemas' }, { name: 't' }]);
    }),
  );
});

test(
  'registries that were always separate get only a warning',
  between(async ({ source, target, start, promote }) => {
    for (const { admin } of [source, target]) await admin.createTopic({ name: '_schemas' });
    await register(source, 't-value', 1, 'cents');
    await register(target, 'parcels-value', 1, 'grams');
    await start({ topics: { include: ['*'], exclude: ['_schemas'] } });
    expect((await promote()).warnings).toEqual([expect.stringContaining('would decode wrongly')]);
  }),
);

test(
  'members without lag or commits are named, and hold up a strict promotion',
  between(async ({ source, start, promote }) => {
    await source.admin.createTopic({ name: 'other' });
    await source.write('t', 'a');
    for (const group of ['current', 'elsewhere']) await source.commit(group, 't', 1);
    for (const [group, topic] of Object.entries({ current: 't', fresh: 't', elsewhere: 'other' })) {
      const consumer = source.client.consumer({ group, autoCommit: false });
      consumer.subscribe(topic);
      await consumer.poll(5_000);
    }
    await start();
    const members = /still have members on the source.*: current, fresh($|\.)/;
    await expect(promote({ topics: ['t'], isStrict: true })).rejects.toThrow(members);
    expect((await promote({ topics: ['t'] })).warnings).toEqual([expect.stringMatching(members)]);
  }),
);

test(
  'a group that the source has deleted is named, also by a dry run that gives up',
  between(async ({ source, start, promote }) => {
    await source.write('t', 'a');
    for (const group of ['deleted', 'kept']) await source.commit(group, 't', 1);
    const { stop } = await start();
    await source.admin.deleteGroups(['deleted']);
    const warning = 'offsets only on the target: deleted;';
    expect((await promote({ isDryRun: true })).warnings).toEqual([expect.stringContaining(warning)]);
    await stop();
    await source.write('t', 'b');
    await expect(promote({ isDryRun: true })).rejects.toThrow(new RegExp(`has a lag.*${warning}`));
  }),
);

test(
  'a topic that was excluded on purpose gets no warning',
  between(async ({ source, start, promote }) => {
    await source.admin.createTopic({ name: 'tmp' });
    await start({ topics: { include: ['*'], exclude: ['tmp'] } });
    expect(await promote({ isStrict: true })).toMatchObject({ topics: [{ name: 't' }], warnings: [] });
  }),
);
