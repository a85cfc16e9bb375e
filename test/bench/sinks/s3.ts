import { PutObjectCommand } from '@aws-sdk/client-s3';
import type { Odradek } from '../../../src/client/node.ts';
import { S3 } from '../../counterparts/s3.ts';
import type { SinkBench } from './sink-bench.ts';

const RECORDS = 400_000;
const RECORD_BYTES = 1_000;
const FILE_BYTES = 33_554_432;
const GROUP = 'to-s3';

export async function benchS3(client: Odradek): Promise<SinkBench> {
  const server = await S3.start();
  const { endpoint, bucket, region } = server;
  // The sink process inherits the credentials from the environment.
  process.env.AWS_ACCESS_KEY_ID = server.accessKeyId;
  process.env.AWS_SECRET_ACCESS_KEY = server.secretAccessKey;
  return {
    kind: 's3',
    records: RECORDS,
    goal: 40_000_000 / RECORD_BYTES,
    config: {
      endpoint,
      bucket,
      region,
      forcePathStyle: true,
      // The last files never fill up, so `fileMs` triggers their upload.
      compression: 'none',
      fileBytes: FILE_BYTES,
      fileMs: 3_000,
    },
    valueAt: (id) => `{"id":${id},"note":"`.padEnd(RECORD_BYTES - 2, 'a spool of thread ').concat('"}'),
    async stored() {
      const offsets = await client.admin().fetchOffsets(GROUP);
      return offsets.reduce((sum, { offset }) => sum + offset, 0);
    },
    byHand: (_client, _topic, records) => upload(server, records * RECORD_BYTES),
    stop: () => server.stop(),
  };
}

/** The baseline: uploads the same volume from memory, in files of the same size, a few at a time. */
async function upload({ client, bucket }: S3, bytes: number): Promise<void> {
  const Body = new Uint8Array(FILE_BYTES).fill(97);
  const files = Array.from({ length: Math.ceil(bytes / FILE_BYTES) }, (_, n) => `by-hand/${n}`);
  const sendNext = async (): Promise<void> => {
    const Key = files.pop();
    if (Key === undefined) return;
    await client.send(new PutObjectCommand({ Bucket: bucket, Key, Body }));
    await sendNext();
  };
  await Promise.all([1, 2, 3, 4].map(sendNext));
}
