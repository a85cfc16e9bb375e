import { Client } from '@opensearch-project/opensearch';
import { type ConsumerRecord, json, type Odradek } from '../../../src/client/node.ts';
import { OpenSearch } from '../../counterparts/opensearch.ts';
import type { SinkBench } from './sink-bench.ts';

const RECORDS = 100_000;
const WARM_UP = 30_000;

export async function benchOpenSearch(): Promise<SinkBench> {
  const server = await OpenSearch.start({}, ['-XX:TieredStopAtLevel=4']);
  await warmUp(server.url);
  return {
    kind: 'opensearch',
    records: RECORDS,
    goal: 5_000,
    config: { url: server.url, index: 'sink' },
    valueAt,
    stored: async () => {
      const stats = await server.request('GET', 'sink/_stats/indexing').catch(() => undefined);
      return (stats as Stats | undefined)?._all.primaries.indexing.index_total ?? 0;
    },
    byHand: (client, topic, records) => copyByHand(server.url, client, topic, records),
    stop: () => server.stop(),
  };
}

const valueAt = (id: number): string =>
  `{"id":${id},"customer":"customer ${id % 1000}","cents":${id * 7},"at":"2026-12-24T09:00:00.000Z","note":"${'a spool of thread '.repeat(10)}"}`;

/** Warms up the JVM of OpenSearch, so that the first contender is not at a disadvantage. */
async function warmUp(url: string): Promise<void> {
  const openSearch = new Client({ node: url, requestTimeout: 90_000 });
  await openSearch.helpers.bulk({
    datasource: Array.from({ length: WARM_UP }, (_, id) => valueAt(id)),
    flushBytes: 1_000_000,
    onDocument: () => ({ create: { _index: 'warm-up' } }),
  });
  await openSearch.close();
}

interface Stats {
  readonly _all: { readonly primaries: { readonly indexing: { readonly index_total: number } } };
}

/** The baseline: feeds consumed records to the client library's bulk helper. */
async function copyByHand(url: string, client: Odradek, topic: string, records: number): Promise<void> {
  const openSearch = new Client({ node: url, requestTimeout: 90_000 });
  const consumer = client.consumer({ group: 'search-by-hand', value: json(), autoOffsetReset: 'earliest' });
  consumer.subscribe(topic);
  async function* all(): AsyncGenerator<ConsumerRecord<unknown, unknown>> {
    for (let read = 0; read < records;)
      for (const record of await consumer.poll()) {
        read++;
        yield record;
      }
  }
  await openSearch.helpers.bulk({
    datasource: all(),
    onDocument: ({ partition, offset, value }) => [
      { create: { _index: 'by-hand', _id: `${partition}-${offset}` } },
      value,
    ],
  });
  await consumer.close();
  await openSearch.close();
}
