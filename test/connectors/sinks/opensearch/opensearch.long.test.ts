/** Documents in a real OpenSearch, while the sinks and a partition's leader are killed. */
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest';
import { type CompatCluster, leaderOf, startCluster } from '../../../compat/support.ts';
import { hasOpenSearch, OpenSearch } from '../../../counterparts/opensearch.ts';
import { SinkProcess } from '../sink-process.ts';

const RECORDS = 9_000;
const KEYS = 300;
const TOPIC = 'changes';
const MODES = ['insert', 'upsert', 'stream'] as const;

interface Found {
  readonly hits: {
    readonly hits: readonly { readonly _id: string; readonly fields: { readonly n: number[] } }[];
  };
}

describe.skipIf(!hasOpenSearch)('OpenSearch (needs java and maven)', () => {
  let cluster: CompatCluster;
  let openSearch: OpenSearch;
  const sinks: SinkProcess[] = [];

  beforeAll(async () => {
    // Every batch exceeds this request size limit, so the sink must split it.
    [cluster, openSearch] = await Promise.all([
      startCluster(),
      OpenSearch.start({ 'http.max_content_length': '50kb' }),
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

  test('has each record once, and the latest of each key', async () => {
    const { client } = cluster;
    onTestFailed(() => console.log(sinks.map((sink) => sink.log).join('\n')));
    await client.admin().createTopic({ name: TOPIC, partitions: 3 });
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
    for (const mode of MODES) {
      const config = {
        topics: TOPIC,
        group: mode,
        url: openSearch.url,
        index: mode,
        mode,
        batchRecords: 500,
      };
      sinks.push(new SinkProcess('opensearch', cluster.bootstrap, config));
    }

    await write(0, RECORDS / 3);
    await expect.poll(() => found('stream'), { timeout: 60_000, interval: 20 }).not.toEqual([]);
    await Promise.all(sinks.map((sink) => sink.end('SIGKILL')));
    await openSearch.request('POST', 'stream/_rollover');
    for (const sink of sinks) sink.start();

    await write(RECORDS / 3, (RECORDS * 2) / 3);
    const leader = await leaderOf(cluster, TOPIC);
    await leader.end('kill');
    await write((RECORDS * 2) / 3, RECORDS);
    const gone = [...latest.keys()].filter((_, i) => i % 3 === 0);
    await client.producer().sendMany(gone.map((key) => ({ topic: TOPIC, key, value: null })));
    for (const key of gone) latest.delete(key);

    for (const mode of ['insert', 'stream'])
      await expect.poll(() => numbers(mode), { timeout: 120_000 }).toEqual(allOf(RECORDS));
    const documents = async () =>
      Object.fromEntries((await found('upsert')).map(({ _id, fields }) => [_id, fields.n[0]]));
    await expect.poll(documents, { timeout: 60_000 }).toEqual(Object.fromEntries(latest));
  }, 300_000);
});
