import { crc32 } from 'node:zlib';
import type { S3Client } from '@aws-sdk/client-s3';
import { asError } from '../../../core/platform/as-error.ts';
import type { StoreSettings } from '../../../core/storage/object-store/location.ts';
import { createS3Client, type S3Sdk } from '../../../core/storage/object-store/s3-client.ts';
import { describeFailure, isMisconfigured, statusOf } from '../../../core/storage/object-store/s3-errors.ts';
import { SinkError } from '../errors.ts';
import { bucketRequester, type Rejection } from './bucket.ts';
import type { ScratchFile } from './scratch-file.ts';
import type { Metadata, WriteOnceStore } from './write-once-store.ts';

/** The names of directory buckets (S3 Express One Zone) and of their access points, as the SDK recognizes them. */
const DIRECTORY_BUCKET = /--xa?-s3$/;

interface BucketSettings extends Omit<StoreSettings, 'url'> {
  readonly bucket: string;
}

/** A response with an error status that a retry may fix. */
class TransientResponse extends Error {}

/** A bucket in Amazon S3, or in an S3-compatible store that supports `If-None-Match`. */
export class S3ObjectStore implements WriteOnceStore {
  readonly #sdk: S3Sdk;
  readonly #client: S3Client;
  readonly #bucket: string;
  readonly #contentType: string;
  readonly #encryption;
  readonly #request;

  constructor(sdk: S3Sdk, settings: BucketSettings, contentType: string) {
    this.#sdk = sdk;
    this.#client = createS3Client(sdk, settings);
    this.#bucket = settings.bucket;
    this.#contentType = contentType;
    this.#encryption = { ServerSideEncryption: settings.sse, SSEKMSKeyId: settings.sseKmsKeyId };
    this.#request = bucketRequester(settings.bucket, rejectionOf);
  }

  /**
   * Opens a bucket. With an `endpoint` and no `forcePathStyle`, it tries path-style URLs, as backups do, and
   * then virtual-hosted URLs, because existing configs of stores that support only those do not set the key.
   * @throws SinkError if the bucket cannot be used
   */
  static async open(sdk: S3Sdk, settings: BucketSettings, contentType: string): Promise<S3ObjectStore> {
    const store = new S3ObjectStore(sdk, settings, contentType);
    try {
      await store.#check();
      return store;
    } catch (error) {
      await store.close();
      if (settings.endpoint === undefined || settings.forcePathStyle !== undefined) throw error;
      const hosted = new S3ObjectStore(sdk, { ...settings, forcePathStyle: false }, contentType);
      const failure = await hosted.#listsBucket().then(
        (isListed) => (isListed ? undefined : error),
        (second: unknown) => (second instanceof TransientResponse ? second : error),
      );
      if (failure === undefined) return hosted;
      await hosted.close();
      throw failure;
    }
  }

  async #check(): Promise<void> {
    // Resolve the region and credentials first. If either is missing, retrying cannot help.
    await this.#client.config.region().catch(throwFatal);
    await this.#client.config.credentials().catch(throwFatal);
    await this.#request(() => this.#client.send(new this.#sdk.HeadBucketCommand({ Bucket: this.#bucket })));
  }

  /** A server that ignores the host name also responds to `HEAD /`, so only a listing proves that it found the bucket. */
  async #listsBucket(): Promise<boolean> {
    const list = new this.#sdk.ListObjectsV2Command({ Bucket: this.#bucket, MaxKeys: 1 });
    return (await this.#request(() => this.#client.send(list))).Name === this.#bucket;
  }

  async create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean> {
    // Send a CRC32 checksum to S3 Express directory buckets, which reject Content-MD5. Send Content-MD5 to
    // all other buckets, because many S3-compatible stores support no other checksum.
    const checksum = DIRECTORY_BUCKET.test(this.#bucket)
      ? { ChecksumCRC32: await crc32Of(content) }
      : { ContentMD5: content.md5 };
    const Body = content.read();
    const put = new this.#sdk.PutObjectCommand({
      Bucket: this.#bucket,
      Key: name,
      Body,
      ContentLength: content.bytes,
      ...checksum,
      ...this.#encryption,
      ContentType: this.#contentType,
      Metadata: { ...metadata },
      IfNoneMatch: '*',
    });
    try {
      const status = await this.#request(() => this.#client.send(put), 412);
      return status !== 412;
    } finally {
      Body.destroy();
    }
  }

  async metadata(name: string): Promise<Metadata | undefined> {
    const head = new this.#sdk.HeadObjectCommand({ Bucket: this.#bucket, Key: name });
    const found = await this.#request(() => this.#client.send(head), 404);
    return found === 404 ? undefined : (found.Metadata ?? {});
  }

  async tail(name: string, length: number): Promise<Buffer> {
    const get = new this.#sdk.GetObjectCommand({
      Bucket: this.#bucket,
      Key: name,
      Range: `bytes=-${length}`,
    });
    // A range request for an empty object fails with HTTP 416 (Range Not Satisfiable), so treat that status
    // as empty content.
    const found = await this.#request(() => this.#client.send(get), 416);
    const bytes = found === 416 ? undefined : await found.Body?.transformToByteArray();
    return Buffer.from(bytes ?? []).subarray(-length);
  }

  async *list(directory: string): AsyncGenerator<string> {
    let token: string | undefined;
    do {
      const list = new this.#sdk.ListObjectsV2Command({
        Bucket: this.#bucket,
        Prefix: directory,
        ContinuationToken: token,
      });
      const page = await this.#request(() => this.#client.send(list));
      for (const { Key = '' } of page.Contents ?? []) yield Key;
      token = page.NextContinuationToken;
    } while (token);
  }

  async remove(name: string): Promise<void> {
    await this.#request(
      () => this.#client.send(new this.#sdk.DeleteObjectCommand({ Bucket: this.#bucket, Key: name })),
      404,
    );
  }

  async close(): Promise<void> {
    this.#client.destroy();
  }
}

/** Returns the file's CRC32 as S3 expects it: big-endian, in base64. */
async function crc32Of(content: ScratchFile): Promise<string> {
  let sum = 0;
  for await (const chunk of content.read()) sum = crc32(chunk, sum);
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(sum);
  return bytes.toString('base64');
}

function rejectionOf(error: Error): Rejection {
  const status = statusOf(error);
  if (status === 0) return { status, isPermanent: false, cause: error };
  // Other 4xx responses are retried for `retryMs`. A response to HEAD has no body, so an expired token looks
  // like any other bad request.
  const isPermanent = isMisconfigured(status);
  const cause = new (isPermanent ? Error : TransientResponse)(describeFailure(error, {}).reason);
  return { status, isPermanent, cause: Object.assign(cause, { name: error.name }) };
}

function throwFatal(cause: unknown): never {
  throw new SinkError('STORE_REFUSES', asError(cause).message, { cause });
}
