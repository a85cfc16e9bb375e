import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { StoreSettings } from '../../../../src/core/storage/object-store/location.ts';
import { openObjectStore } from '../../../../src/core/storage/object-store/open.ts';
import { hasS3, S3 } from '../../../counterparts/s3.ts';
import { MIB, storeContract } from './contract.ts';

describe.skipIf(!hasS3)('a bucket of a real S3 server', () => {
  let s3: S3;
  let stores = 0;
  beforeAll(async () => {
    s3 = await S3.start();
  });
  afterAll(() => s3?.stop());

  async function open(changes: Partial<StoreSettings> = {}) {
    const { bucket, endpoint, accessKeyId, secretAccessKey } = s3;
    const store = await openObjectStore({
      url: `s3://${bucket}/p/${stores++}`,
      endpoint,
      accessKeyId,
      secretAccessKey,
      ...changes,
    });
    onTestFinished(() => store.close());
    return store;
  }
  storeContract(async (use) => use(await open()), 8 * MIB);

  test.each([{ secretAccessKey: 'wrong' }, { url: 's3://no-such-bucket' }])(
    '%j is denied, not reported as a missing object',
    async (changes) => {
      await expect((await open(changes)).get('x')).rejects.toMatchObject({ kind: 'denied' });
    },
  );
});
