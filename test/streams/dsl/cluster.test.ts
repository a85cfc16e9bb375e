import { expect, test } from 'vitest';
import { count, json, max, tumbling } from '../../../src/streams/index.ts';
import '../../../src/live/client/live-client.ts';
import { setUp } from '../runtime/support.ts';

test('client.table follows the windows of one key, which the wall clock closes', async () => {
  const { launch, send, client, run } = await setUp();
  const instance = launch((app) =>
    app
      .stream('in', { value: json<{ origin: string; delay: number }>(), timestamp: () => 1500 })
      .groupBy((flight) => flight.origin)
      .window(tumbling({ seconds: 1, idle: { seconds: 1 } }))
      .aggregate('by-origin', { flights: count(), worst: max((flight) => flight.delay) })
      .final()
      .to('out'),
  );
  await send(['1'], { origin: 'LAX', delay: 9 });
  await send(['2', '3'], { origin: 'SFO', delay: 7 });
  const table = client.table('out', { keyPrefix: 'SFO@', value: json() });
  await run(table.ready);
  await instance.reaches(() => table.size > 0);
  expect([...table]).toEqual([
    ['SFO@1000/2000', { key: 'SFO', start: 1000, end: 2000, value: { flights: 2, worst: 7 } }],
  ]);
  await instance.stop();
});

test('a foreign-key join runs on topics with different partition counts', async () => {
  const { launch, send, table, wait } = await setUp({ users: 3, teams: 2, out: 1 });
  const instance = launch((app) =>
    app
      .table<string>('users')
      .join('members', app.table('teams'), (_, team) => team, { on: (team) => team })
      .to('out'),
  );
  await send(['a', 'b', 'c'], 'red', 'users');
  await instance.processed(9);
  await send(['red'], 'Red', 'teams');
  await instance.processed(13);
  await wait(500);
  expect(await table()).toEqual({ a: 'Red', b: 'Red', c: 'Red' });
  await instance.stop();
});
