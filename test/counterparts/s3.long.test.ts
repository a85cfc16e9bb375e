import { PutObjectCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hasS3, S3 } from './s3.ts';

describe.skipIf(!hasS3)('the S3 server', () => {
  let s3: S3;
  beforeAll(async () => {
    s3 = await S3.start();
  });
  afterAll(() => s3?.stop());

  test('a conditional write creates an object only if it is absent', async () => {
    const put = (Body: string) =>
      s3.client.send(
        new PutObjectCommand({
          Bucket: s3.bucket,
          Key: 'a/b',
          Body,
          IfNoneMatch: '*',
          Metadata: { by: Body },
        }),
      );
    await put('one');
    await expect(put('another')).rejects.toMatchObject({ name: 'PreconditionFailed' });
    expect(await s3.objects('a/')).toEqual([
      { name: 'a/b', bytes: new Uint8Array(Buffer.from('one')), metadata: { by: 'one' } },
    ]);
  });
});
