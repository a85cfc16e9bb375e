/** The ids of Server-Sent Events stay short, and every one of them resumes without a gap or a replay. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { CURSORS_TOPIC } from '../../src/http/checkpoints.ts';
import { unavailable } from '../../src/http/errors.ts';
import { Leaders } from '../../src/http/leaders.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { follow, http, oauthBearer, originOf, tokenOf, valuesAt } from './support.ts';

const PARTITIONS = 60;
const EVENT_SOURCE = { accept: 'text/event-stream' };

let cluster: TestCluster;
let admin: ReturnType<ReturnType<TestCluster['client']>['admin']>;
let url: string;
let count = 0;

beforeAll(async () => {
  cluster = await startCluster({ config: { security: { oauthBearer, connectionsMaxReauthMs: 1000 } } });
  admin = cluster.client().admin();
  await admin.createTopic({ name: 'wide', partitions: PARTITIONS });
  url = `${originOf(cluster)}/v1/topics/wide`;
});
afterAll(() => cluster?.stop());

/** Writes one record to each partition. */
async function spread(key: string | null = null): Promise<number[]> {
  const records = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, key, value: count++ }));
  await http(`${url}/records`, records);
  return records.map(({ value }) => value);
}

async function take(next: Awaited<ReturnType<typeof follow>>, length: number) {
  const events = [];
  while (events.length < length) events.push(await next());
  return events;
}

const sorted = (values: unknown[]) => (values as number[]).sort((a, b) => a - b);

test.each(['', '&key=mine'])('each id is short and resumes exactly, with the query "%s"', async (query) => {
  const next = await follow(`${url}/events?from=latest${query}`);
  await spread('mine');
  await spread('other');
  await spread('mine');
  const events = await take(next, (query ? 2 : 3) * PARTITIONS);
  expect(Math.max(...events.map(({ id }) => id.length))).toBeLessThan(200);
  for (let at = 0; at < events.length; at += 17) {
    const rest = sorted(events.slice(at + 1).map(({ value }) => value));
    expect(sorted(await valuesAt(`${url}/records?cursor=${events[at].id}${query}`))).toEqual(rest);
  }
  const resumed = await follow(`${url}/events?from=earliest${query}`, { 'last-event-id': events.at(-2).id });
  expect((await resumed()).value).toBe(events.at(-1).value);
});

test('readers at the same position share their checkpoints', async () => {
  const readers = [await follow(`${url}/events`), await follow(`${url}/events`)];
  await spread();
  const [first, second] = await Promise.all(readers.map((next) => take(next, PARTITIONS)));
  expect(first).toEqual(second);
});

test('an altered id, or one whose checkpoint has expired, gives 410', async () => {
  const next = await follow(`${url}/events`);
  await spread();
  const [{ id }] = (await take(next, PARTITIONS)).slice(-1);
  const status = async (cursor: string) => (await http(`${url}/records?cursor=${cursor}`)).status;
  expect(await status(id.replace(/(~_\d+\.)[\w-]{16}/, `$1${'A'.repeat(16)}`))).toBe(410);
  expect(await status(id.replace(/~_\d+/, '~_99999'))).toBe(410);
  const offset = Number(/~_(\d+)/.exec(id)?.[1]);
  await admin.deleteRecords([{ topic: CURSORS_TOPIC, partition: 0, offset }]);
  expect(await status(id)).toBe(410);
});

test('a stream goes on with complete ids while checkpoints cannot be stored', async () => {
  const { cursor } = (await http(`${url}/records?from=latest`)).body;
  const values = await spread();
  const spy = vi.spyOn(Leaders.prototype, 'append').mockRejectedValue(unavailable('no leader'));
  onTestFinished(() => spy.mockRestore());
  const events = await take(await follow(`${url}/events?cursor=${cursor}`), PARTITIONS);
  expect(sorted(events.map(({ value }) => value))).toEqual(values);
  expect(await valuesAt(`${url}/records?cursor=${events[20].id}`)).toHaveLength(PARTITIONS - 21);
});

test('a position event gives a page its cursor before any record', async () => {
  const text = await fetch(`${url}/events?positions=true`).then(async ({ body }) => {
    let read = '';
    for await (const chunk of (body as ReadableStream).pipeThrough(new TextDecoderStream())) {
      read += chunk;
      if (read.includes('}\n\n')) break;
    }
    return read;
  });
  const { cursor } = JSON.parse(/^event: position\ndata: (.*)$/m.exec(text)?.[1] ?? '');
  const values = await spread();
  expect(sorted(await valuesAt(`${url}/records?cursor=${cursor}`))).toEqual(values);
});

test('a token that expires before the first record ends the stream with a cursor', async () => {
  const next = await follow(`${url}/events?access_token=${await tokenOf('ann')}`, EVENT_SOURCE);
  const expired = `${url}/events?access_token=${await tokenOf('ann', '1h ago')}`;
  const failure = await next();
  expect(failure).toMatchObject({ event: 'failure', code: 'SASL_AUTHENTICATION_FAILED', retriable: false });
  const values = await spread();
  for (const cursor of [failure.cursor, failure.id])
    expect(sorted(await valuesAt(`${url}/records?cursor=${cursor}`))).toEqual(values);
  // An EventSource that was disconnected at that moment gets the event when it reconnects, and then gives up.
  const late = await (await follow(expired, { ...EVENT_SOURCE, 'last-event-id': failure.cursor }))();
  expect(late).toMatchObject({ event: 'failure', cursor: failure.cursor, id: failure.id });
  expect((await http(expired, undefined, { ...EVENT_SOURCE, 'last-event-id': late.id })).status).toBe(401);
});
