/** The GCS sink against an emulator of other authors. `exactly-once.long.test.ts` adds crashes. */
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { gcs } from '../../../../src/connectors/sinks/files/gcs.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import type { SinkRecord } from '../../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { Gcs, hasGcs } from '../../../counterparts/gcs.ts';
import { sinkRecord } from '../records.ts';
import { type Config, Group, recordsOf } from './support.ts';

describe.skipIf(!hasGcs)('Google Cloud Storage (needs python3)', { timeout: 120_000 }, () => {
  let server: Gcs;
  beforeAll(async () => {
    server = await Gcs.start();
  }, 120_000);
  afterAll(() => server?.stop());

  const open = (more: object) => {
    const { bucket, endpoint } = server;
    const config = { topics: 'orders', group: 'archive', bucket, endpoint, ...more };
    return gcs.open(checkedSettings(gcs.keys, config), silentLogger);
  };

  async function archive(config: Config, records: readonly SinkRecord[], group = new Group()) {
    const [store, partition] = [await open(config), group.partition()];
    await store.checkAvailable?.();
    const position = await store.position?.(partition);
    await store.write(partition, records);
    const written = await store.finish?.(partition);
    await store.close();
    return { position, ...written };
  }

  test('a new owner resumes after the announced file, and a stalled one is overtaken', async () => {
    const [config, group] = [{ folder: 'json' }, new Group()];
    expect(await archive(config, recordsOf(0, 2), group)).toEqual({ stored: 2 });
    expect(await archive(config, recordsOf(2, 3), group)).toEqual({ position: 2, stored: 3 });
    expect(await archive(config, recordsOf(0, 3))).toEqual({ stored: 2, isOvertaken: true });
    const texts = (await server.objects('json/')).map(({ bytes }) => gunzipSync(bytes).toString());
    expect(texts).toEqual(['{"n":0}\n{"n":1}\n', '{"n":2}\n']);
  });

  test('a Parquet file follows the columns of the first one', async () => {
    const config = { folder: 'parquet', format: 'parquet', compression: 'none' } as const;
    await archive({ ...config, valueTypes: 'legacy' }, [sinkRecord({ offset: 0, value: '{"id":0.5}' })]);
    await archive(config, [sinkRecord({ offset: 1, value: '{"id":9007199254740993}' })]);
    expect((await server.objects('parquet/')).map(({ bytes }) => bytes.includes('id_exact'))).toEqual([
      false,
      true,
    ]);
  });

  test('a missing bucket is a permanent error', async () => {
    await expect(open({ bucket: 'nowhere' })).rejects.toMatchObject({ code: 'STORE_REFUSES' });
  });

  test('the emulator is rejected without preconditions', async () => {
    const published = await Gcs.start('as-published');
    onTestFinished(() => published.stop());
    await expect(open({ endpoint: published.endpoint })).rejects.toThrow('ifGenerationMatch');
    expect(await published.objects()).toEqual([]);
  });
});
