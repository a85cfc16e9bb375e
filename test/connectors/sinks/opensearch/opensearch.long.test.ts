/** Documents in a real OpenSearch and Elasticsearch, while the sinks and a partition's leader are killed. */
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest';
import { type CompatCluster, leaderOf, startCluster } from '../../../compat/support.ts';
import { hasOpenSearch, OpenSearch } from '../../../counterparts/opensearch.ts';
import { useSinks, WAIT } from '../pause-support.ts';
import { SinkProcess } from '../sink-process.ts';

const RECORDS = 9_000;
const KEYS = 300;
const TOPIC = 'changes';
const SERVERS = [
  { kind: 'opensearch', launch: OpenSearch.start, histories: ['insert', 'stream'] },
  { kind: 'elasticsearch', launch: OpenSearch.startElasticsearch, histories: ['insert'] },
] as const;

interface Found {
  readonly hits: {
    readonly hits: readonly { readonly _id: string; readonly fields: { readonly n: number[] } }[];
  };
}

describe.skipIf(!hasOpenSearch).each(SERVERS)(
  '$kind (needs java and maven)',
  ({ kind, launch, histories }) => {
    const hasStreams = kind === 'opensearch';
    let cluster: CompatCluster;
    let openSearch: OpenSearch;
    const sinks: SinkProcess[] = [];

    beforeAll(async () => {
      // Every batch exceeds this request size limit, so the sink must split it.
      [cluster, openSearch] = await Promise.all([
        startCluster(),
        launch({ 'http.max_content_length': '50kb' }),
      ]);
    }, 300_000);

    afterAll(async () => {
      await Promise.all(sinks.map((sink) => sink.remove()));
      await cluster?.stop();
      await openSearch?.stop();
    });

    const found = async (index: string) => {
      await openSearch.request('POST', `${index}/_refresh?ignore_unavailable=true`);
      const query = 'size=10000&_source=false&docvalue_fields=n&sort=n&ignore_unavailable=true';
      return ((await openSearch.request('GET', `${index}/_search?${query}`)) as Found).hits.hits;
    };
    const numbers = async (index: string) => (await found(index)).map(({ fields }) => fields.n[0]);
    const allOf = (count: number) => Array.from({ length: count }, (_, n) => n);

    describe('a failing index', () => {
      const { create, send, start, problems } = useSinks();

      test('does not stop the others, and gets each document once after its repair', async () => {
        const topics = ['healthy', 'closed', 'blocked', 'strict'];
        await create(topics);
        const mappings = { properties: { n: { type: 'long' } } };
        for (const index of topics)
          await openSearch.request('PUT', index, {
            mappings: index === 'strict' ? { dynamic: 'strict' } : mappings,
          });
        await openSearch.request('POST', 'closed/_close');
        await openSearch.request('PUT', 'blocked/_settings', { 'blocks.write': true });
        await send(topics, 0, 1);
        await start({ edition: 2027, kind, url: openSearch.url, topics, group: 'indexes', mode: 'insert' });
        await expect
          .poll(() => problems('indexes'), WAIT)
          .toEqual({
            'closed-0': 'STORE_UNAVAILABLE',
            'blocked-0': 'STORE_UNAVAILABLE',
            'strict-0': 'RECORD_REJECTED',
          });
        await send(topics, 2);
        await expect.poll(() => numbers('healthy'), WAIT).toEqual(allOf(3));
        await openSearch.request('POST', 'closed/_open');
        await openSearch.request('PUT', 'blocked/_settings', { 'blocks.write': false });
        await openSearch.request('PUT', 'strict/_mapping', mappings);
        for (const index of topics) await expect.poll(() => numbers(index), WAIT).toEqual(allOf(3));
        await expect.poll(() => problems('indexes'), WAIT).toEqual({});
      }, 300_000);
    });

    test('has each record once, and the latest of each key', async () => {
      const { client } = cluster;
      onTestFailed(() => console.log(sinks.map((sink) => sink.log).join('\n')));
      await client.admin().createTopic({ name: TOPIC, partitions: 3 });
      if (hasStreams)
        await openSearch.request('PUT', '_index_template/stream', {
          index_patterns: ['stream'],
          data_stream: {},
        });
      const latest = new Map<string, number | null>();
      const text = 'a text of some length '.repeat(5);
      const write = async (from: number, to: number) => {
        const keys = allOf(to)
          .slice(from)
          .map((n) => `key ${n % KEYS}`);
        for (const [i, key] of keys.entries()) latest.set(key, from + i);
        await client
          .producer()
          .sendMany(
            keys.map((key, i) => ({ topic: TOPIC, key, value: JSON.stringify({ n: from + i, text }) })),
          );
      };
      for (const mode of ['upsert', ...histories]) {
        const config = {
          topics: TOPIC,
          group: mode,
          url: openSearch.url,
          index: mode,
          mode,
          batchRecords: 500,
        };
        sinks.push(new SinkProcess(kind, cluster.bootstrap, config));
      }

      await write(0, RECORDS / 3);
      await expect
        .poll(() => found(hasStreams ? 'stream' : 'insert'), { timeout: 60_000, interval: 20 })
        .not.toEqual([]);
      await Promise.all(sinks.map((sink) => sink.end('SIGKILL')));
      if (hasStreams) await openSearch.request('POST', 'stream/_rollover');
      for (const sink of sinks) sink.start();

      await write(RECORDS / 3, (RECORDS * 2) / 3);
      const leader = await leaderOf(cluster, TOPIC);
      await leader.end('kill');
      await write((RECORDS * 2) / 3, RECORDS);
      const gone = [...latest.keys()].filter((_, i) => i % 3 === 0);
      await client.producer().sendMany(gone.map((key) => ({ topic: TOPIC, key, value: null })));
      for (const key of gone) latest.delete(key);

      for (const mode of histories)
        await expect.poll(() => numbers(mode), { timeout: 120_000 }).toEqual(allOf(RECORDS));
      const documents = async () =>
        Object.fromEntries((await found('upsert')).map(({ _id, fields }) => [_id, fields.n[0]]));
      await expect.poll(documents, { timeout: 60_000 }).toEqual(Object.fromEntries(latest));
    }, 300_000);
  },
);
