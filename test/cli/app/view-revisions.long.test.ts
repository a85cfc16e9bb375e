import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { Project } from './project.ts';

const declaration = (parameter: string, options = '{}'): string => `
  import { defineApp, typed } from 'odradek/app';
  import { sum } from 'odradek/streams';
  import * as z from 'zod';
  const checked = (cents: number) => z.int().parse(cents);
  export default defineApp({ name: 'shop', edition: 2027 })
    .topic('orders', { value: typed<number>(), partitions: 1 })
    .view('totals', ({ orders }) => orders.groupByKey().aggregate('total', sum((${parameter}) => checked(${parameter}))), ${options});`;

test('apply computes the revision that run does, and names it when an edit cannot start', async () => {
  await using cluster = await startCluster({ edition: 2027 });
  const client = cluster.client();
  const project = new Project({ 'app.ts': declaration('a') }).link('zod');
  const start = (...args: string[]) => project.start([...args, 'app.ts', '--bootstrap', cluster.bootstrap]);
  const [, revision] = /\{ revision: "(.+?)" \}/.exec((await start('apply').ended).output) ?? [];
  const running = start('run');
  await client.producer().send({ topic: 'orders', key: 'ada', value: '5' });
  await expect.poll(() => client.get('totals', 'ada')).toMatchObject({ value: 5 });
  running.child.kill('SIGTERM');
  expect((await running.ended).output).toContain(`"revision":"${revision}"`);
  await client.admin().deleteRecords([{ topic: 'orders', partition: 0, offset: 1 }]);

  project.save('app.ts', declaration('attempt'));
  expect(await start('apply', '--check').ended).toEqual({
    status: 3,
    output: expect.stringMatching(
      `! The view totals could not start.*declare \\{ revision: "${revision}" \\}`,
    ),
  });
  project.save('app.ts', declaration('attempt', `{ revision: '${revision}' }`));
  expect(await start('apply', '--check').ended).toMatchObject({ status: 0 });
});
