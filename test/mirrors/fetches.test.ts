/** What a mirror asks of a source that is idle, distant, tiered, throttling or large. */

import { expect, test } from 'vitest';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import type { FetchRequest, FetchResponse } from '../../src/core/protocol/messages/fetch.ts';
import type { MetadataRequest } from '../../src/core/protocol/messages/metadata.ts';
import type { RemoteCluster } from '../../src/mirrors/runner/remote-cluster.ts';
import { verify } from '../../src/mirrors/runner/verify.ts';
import { between } from './support.ts';

type Scene = Parameters<Parameters<typeof between>[0]>[0];
type Intercept<Request, Response> = (request: Request, send: () => Promise<Response>) => Promise<Response>;

/** Returns a connection to the source, whose requests of one API pass through `intercept`. */
function sourceWith<Request, Response>(
  { operator }: Scene,
  name: string,
  intercept: Intercept<Request, Response>,
): RemoteCluster {
  const { source } = operator.connect();
  const { openLink } = source.runtime;
  const intercepting: typeof openLink = (...args) => {
    const link = openLink(...args);
    return {
      close: () => link.close(),
      send: (api, request, options) =>
        api.name === name
          ? (intercept(request as never, () => link.send(api, request, options) as never) as never)
          : link.send(api, request, options),
    };
  };
  return Object.assign(source, { runtime: { ...source.runtime, openLink: intercepting } });
}

const withFetches = (scene: Scene, intercept: Intercept<FetchRequest, FetchResponse>) =>
  sourceWith(scene, 'Fetch', intercept);

test(
  'the fetches of an idle mirror list no partition, and an evicted session starts again',
  between(async (scene) => {
    const { source, target, start, sleep, status } = scene;
    const listed: number[] = [];
    let isEvicted = false;
    const watched = withFetches(scene, async (request, send) => {
      listed.push(request.topics.length);
      if (!isEvicted) return send();
      isEvicted = false;
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.FETCH_SESSION_ID_NOT_FOUND, responses: [] };
    });
    await source.write('t', 'a');
    await start({ source: watched });
    listed.length = 0;
    await sleep(10_000);
    expect(new Set(listed)).toEqual(new Set([0]));
    expect((await status('t'))?.lagSeconds).toBeLessThan(2);
    isEvicted = true;
    await source.write('t', 'b');
    await source.write('t', 'c');
    await sleep(1_000);
    expect(await target.lines('t')).toEqual(['0:a', '1:b', '2:c']);
  }),
);

test(
  'the empty response of a quota does not count as being up to date',
  between(async (scene) => {
    let isThrottled = false;
    const throttling = withFetches(scene, async (_, send) => {
      const response = await send();
      return isThrottled ? { ...response, throttleTimeMs: 100, responses: [] } : response;
    });
    await scene.start({ source: throttling });
    isThrottled = true;
    await scene.source.write('t', 'a');
    await scene.sleep(10_000);
    expect((await scene.status('t'))?.lagSeconds).toBeGreaterThan(9);
  }),
);

test(
  'a distant source returns several MiB of a partition at once',
  between(async (scene) => {
    for (let n = 0; n < 60; n++) await scene.source.producer.send({ topic: 't', value: 'x'.repeat(200_000) });
    let bytesMax = 0;
    const distant = withFetches(scene, async (_, send) => {
      await scene.sleep(100);
      const response = await send();
      const runs = response.responses[0]?.partitions[0]?.records ?? [];
      bytesMax = Math.max(
        bytesMax,
        runs.reduce((sum, { length }) => sum + length, 0),
      );
      return response;
    });
    await scene.start({ source: distant });
    await scene.sleep(2_000);
    expect(bytesMax).toBeGreaterThan(4 * 2 ** 20);
    expect(await verify(scene.operator.connect())).toMatchObject([{ records: 60, difference: null }]);
  }),
);

test(
  'a tiered read, for which old brokers allow only the wait of the fetch, gets enough time',
  between(async (scene) => {
    const { source, target, start, sleep, operator } = scene;
    const tiered = () =>
      withFetches(scene, async ({ maxWaitMs }, send) => {
        const response = await send();
        const stored = response.responses.flatMap(({ partitions }) => partitions);
        if (stored.some(({ records }) => records.length > 0)) await sleep(Math.min(maxWaitMs, 600));
        if (maxWaitMs < 600) for (const each of stored) Object.assign(each, { records: [] });
        return response;
      });
    await source.write('t', 'a');
    const first = await start({ source: tiered() });
    expect(await target.lines('t')).toEqual(['0:a']);
    await first.stop();
    // After a restart, the mirror reads the last copied record again.
    await source.write('t', 'b');
    await start({ source: tiered() });
    await sleep(2_000);
    expect(await target.lines('t')).toEqual(['0:a', '1:b']);
    expect(await verify({ ...operator.connect(), source: tiered() })).toMatchObject([
      { records: 2, difference: null },
    ]);
  }),
);

test(
  'a large cluster is listed rarely, and a topic that is selected by name is followed at once',
  between(async (scene) => {
    const { source, start, sleep, status } = scene;
    let listings = 0;
    type Listing = { topics: { name: string; partitions: object[] }[] };
    const large = sourceWith<MetadataRequest, Listing>(scene, 'Metadata', async ({ topics }, send) => {
      const response = await send();
      if (topics !== null) return response;
      listings++;
      const partitions = Array.from({ length: 5_000 }, (_, partitionIndex) => ({ partitionIndex }));
      return { ...response, topics: [...response.topics, { name: 'other', partitions }] };
    });
    await start({ source: large, topics: { include: ['t', 'new*'], exclude: [] } });
    await source.admin.createPartitions('t', 2);
    await source.admin.createTopic({ name: 'new1' });
    await sleep(4_000);
    expect(await status('t')).toMatchObject({ partitions: 2 });
    await sleep(55_000);
    expect(await status('new1')).toMatchObject({ state: 'mirroring' });
    expect(listings).toBeLessThan(7);
  }),
);

test(
  'no record of a steady flow waits for a long poll or a periodic task',
  between(async ({ source, target, start, sleep, operator }) => {
    const partitions = [0, 1, 2].map((partition) => ({ topic: 'flow', partition }));
    await source.admin.createTopic({ name: 'flow', partitions: partitions.length });
    await start();
    const { clock } = operator.connect().target.runtime;
    const consumer = target.client.consumer({ autoOffsetReset: 'earliest' });
    await consumer.assign(partitions);
    await consumer.poll(1_000);
    const lagsMs: number[] = [];
    for (let index = 0; index < 150; index++) {
      await source.producer.send({ topic: 'flow', partition: index % partitions.length, value: 'a' });
      const sentMs = clock.monotonicMs();
      expect(await consumer.poll(1_000)).toHaveLength(1);
      lagsMs.push(clock.monotonicMs() - sentMs);
      await sleep(index % 30);
    }
    expect(Math.max(...lagsMs)).toBeLessThan(40);
  }),
);
