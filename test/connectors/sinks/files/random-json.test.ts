/** Random records of every schema language survive the destinations that store JSON, for any split into batches. */

import { expect, onTestFinished, test } from 'vitest';
import { openSearch } from '../../../../src/connectors/sinks/opensearch/index.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { BulkServer } from '../opensearch/bulk-server.ts';
import { LANGUAGES, randomBatches, randomRecords } from './random-records.ts';
import { archived, Group } from './support.ts';
import { encoded } from './typed-records.ts';

const SEEDS = Number(process.env.SEEDS ?? 25);

test.each(LANGUAGES)(
  'each line and document of random %s records encodes to the bytes of its record',
  async (language) => {
    const server = new BulkServer();
    const config = {
      topics: 'orders',
      group: 'g',
      url: `http://${await server.start()}`,
      valueTypes: 'logical',
    };
    const store = await openSearch.open(checkedSettings(openSearch.keys, config), silentLogger);
    onTestFinished(() => store.close().finally(() => server.stop()));
    const partition = new Group().partition();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { codec, records } = randomRecords(language, seed);
      const batches = randomBatches(records, seed);
      const lines = Object.values((await archived(batches)).objectStore.texts)
        .join('')
        .trimEnd()
        .split('\n');
      server.documents.clear();
      for (const batch of batches) await store.write(partition, batch);
      expect([...server.documents.values()], `seed ${seed}`).toEqual(lines);
      const payloads = lines.map((line) =>
        language === 'JSON Schema' ? Buffer.from(line) : encoded(codec, line),
      );
      expect(
        payloads.map((bytes) => bytes.join()),
        `seed ${seed}`,
      ).toEqual(records.map(({ source }) => source.value?.join()));
    }
  },
  SEEDS * 2_000,
);
