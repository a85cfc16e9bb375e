/** An object store in a bucket of Amazon S3 or a compatible server. Import this file only on demand. */

import { createHash } from 'node:crypto';
import { addAbortSignal, type Readable } from 'node:stream';
import type { CompletedPart, GetObjectCommandOutput, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { asError } from '../../platform/as-error.ts';
import type { Timers } from '../../platform/ports.ts';
import { sleep } from '../../platform/time/retry.ts';
import { type Attempt, withDeadline } from './deadline.ts';
import type { BucketLocation, StoreSettings } from './location.ts';
import {
  ArchivedObjectError,
  checkName,
  checkNotCancelled,
  checkPrefix,
  type GetOptions,
  isObjectName,
  type ObjectBody,
  type ObjectInfo,
  type ObjectStore,
  ObjectStoreError,
  objectNotFound,
  type StoreRequestOptions,
} from './object-store.ts';
import { createS3Client, type S3Sdk } from './s3-client.ts';
import { describeFailure, statusOf } from './s3-errors.ts';

/** Cloudflare R2 requires parts of equal size. With S3's 10,000 parts, an object can have 78 GiB. */
const PART_BYTES = 8 * 1024 * 1024;
const PARTS_IN_FLIGHT = 3;
const TIMEOUT_MS = 30_000;
/** Uploads report no progress, so their timeout allows for a slow link. An idle connection fails earlier. */
const UPLOAD_TIMEOUT_MS = 300_000;
const RETRY_DELAYS_MS = [100, 500];
/** Glacier Instant Retrieval (`GLACIER_IR`) is read like any other storage class. */
const ARCHIVES: ReadonlySet<string> = new Set(['GLACIER', 'DEEP_ARCHIVE']);

interface Part {
  readonly bytes: Uint8Array;
  readonly sha256: string;
  readonly isLast: boolean;
}

type Settings = Omit<StoreSettings, 'url'>;

interface Request extends StoreRequestOptions {
  readonly verb: 'read' | 'write' | 'list' | 'delete';
  readonly name: string;
}

/** Tries each request up to three times. An upload holds at most five parts in memory. */
export class S3Store implements ObjectStore {
  readonly location: string;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #settings: Settings;
  readonly #timers: Timers;
  readonly #onRetry: (reason: string) => void;
  readonly #sdk: S3Sdk;
  readonly #client: S3Client;
  /** Buckets with Object Lock require Content-MD5. Others do without, since the signed SHA-256 protects the body. */
  #requiresMd5 = false;
  #isClosed = false;

  constructor(
    sdk: S3Sdk,
    { bucket, prefix }: BucketLocation,
    settings: Settings,
    timers: Timers,
    onRetry: (reason: string) => void = () => {},
  ) {
    this.location = `s3://${bucket}/${prefix}`.slice(0, -1);
    this.#sdk = sdk;
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#settings = settings;
    this.#timers = timers;
    this.#onRetry = onRetry;
    // With `Expect: 100-continue`, each part would cost a round trip and a new connection.
    this.#client = createS3Client(sdk, settings, { expectContinueHeader: false });
  }

  async put(name: string, body: ObjectBody, { signal }: StoreRequestOptions = {}): Promise<void> {
    const object = this.#object(name);
    const request: Request = { verb: 'write', name, signal };
    const uploads: Promise<CompletedPart>[] = [];
    let UploadId: string | undefined;
    try {
      for await (const part of partsOf(body)) {
        if (part.isLast && uploads.length === 0) {
          await this.#upload(request, part);
          return;
        }
        UploadId ??= await this.#send(request, async (attempt) => {
          const created = await this.#client.send(
            new this.#sdk.CreateMultipartUploadCommand({ ...object, ...this.#encryption }),
            attempt,
          );
          if (!created.UploadId) throw new Error('the response has no upload id');
          return created.UploadId;
        });
        await uploads.at(-PARTS_IN_FLIGHT);
        const PartNumber = uploads.length + 1;
        const upload = this.#upload(request, part, { UploadId, PartNumber }).then((ETag) => ({
          ETag,
          PartNumber,
        }));
        // A failure is thrown where the part is awaited.
        upload.catch(() => {});
        uploads.push(upload);
      }
      const complete = { ...object, UploadId, MultipartUpload: { Parts: await Promise.all(uploads) } };
      await this.#send(request, async (attempt) =>
        etagOf(await this.#client.send(new this.#sdk.CompleteMultipartUploadCommand(complete), attempt)),
      );
    } catch (error) {
      // A part that arrives after the abort could still be stored and billed.
      await Promise.allSettled(uploads);
      // `abortUploads` discards the parts if this fails too. A cancelled caller does not wait.
      const abort = UploadId && this.#abort(name, UploadId, undefined).catch(() => {});
      if (!signal?.aborted) await abort;
      throw error;
    }
  }

  async get(name: string, { range, signal }: GetOptions = {}): Promise<Uint8Array> {
    // HTTP cannot express an empty range.
    const Range = range && `bytes=${range.position}-${range.position + Math.max(1, range.length) - 1}`;
    const input = { ...this.#object(name), Range };
    return this.#send({ verb: 'read', name, signal }, async (attempt) => {
      try {
        return await download(
          await this.#client.send(new this.#sdk.GetObjectCommand(input), attempt),
          range,
          attempt,
        );
      } catch (error) {
        if (statusOf(error) === 416) return new Uint8Array();
        throw error;
      }
    });
  }

  async *list(prefix: string, { signal }: StoreRequestOptions = {}): AsyncGenerator<ObjectInfo> {
    checkPrefix(prefix);
    let ContinuationToken: string | undefined;
    do {
      const input = { Bucket: this.#bucket, Prefix: this.#prefix + prefix, ContinuationToken };
      const page = await this.#send({ verb: 'list', name: prefix, signal }, async (attempt) => {
        const page = await this.#client.send(new this.#sdk.ListObjectsV2Command(input), attempt);
        // An incomplete list of manifests would make live objects look like orphans.
        if (page.IsTruncated !== false && !page.NextContinuationToken)
          throw new Error('the listing is incomplete; the server must support ListObjectsV2');
        return page;
      });
      for (const { Key, Size = 0, LastModified, StorageClass = '' } of page.Contents ?? []) {
        const name = this.#nameOf(Key, prefix);
        // An object of unknown age counts as new, so that it is never swept.
        const modifiedMs = LastModified?.getTime() ?? Number.POSITIVE_INFINITY;
        if (name)
          yield {
            name,
            sizeBytes: Size,
            modifiedMs,
            ...(ARCHIVES.has(StorageClass) && { isArchived: true }),
          };
      }
      ContinuationToken = page.IsTruncated === false ? undefined : page.NextContinuationToken;
    } while (ContinuationToken);
  }

  async delete(name: string, { signal }: StoreRequestOptions = {}): Promise<void> {
    const object = this.#object(name);
    // Unlike S3, Google Cloud Storage rejects the deletion of a missing object.
    await this.#send({ verb: 'delete', name, signal }, (attempt) =>
      this.#client.send(new this.#sdk.DeleteObjectCommand(object), attempt).catch(ignoring('NoSuchKey')),
    );
  }

  async abortUploads(
    prefix: string,
    beforeMs: number,
    { signal }: StoreRequestOptions = {},
  ): Promise<number> {
    checkPrefix(prefix);
    let [count, markers] = [0, {}];
    for (;;) {
      const input = { Bucket: this.#bucket, Prefix: this.#prefix + prefix, ...markers };
      const page = await this.#send({ verb: 'list', name: prefix, signal }, (attempt) =>
        this.#client.send(new this.#sdk.ListMultipartUploadsCommand(input), attempt),
      );
      for (const { Key, UploadId, Initiated } of page.Uploads ?? []) {
        const name = this.#nameOf(Key, prefix);
        if (!name || !UploadId) continue;
        const start = Initiated ?? (await this.#firstPartTime(name, UploadId, signal));
        if (!start || start.getTime() >= beforeMs) continue;
        await this.#abort(name, UploadId, signal);
        count++;
      }
      if (!page.IsTruncated || !(page.NextKeyMarker || page.NextUploadIdMarker)) return count;
      markers = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#client.destroy();
  }

  /** S3 accepts these headers only on the request that creates an object, not on its parts. */
  get #encryption(): { ServerSideEncryption: Settings['sse']; SSEKMSKeyId: string | undefined } {
    return { ServerSideEncryption: this.#settings.sse, SSEKMSKeyId: this.#settings.sseKmsKeyId };
  }

  #object(name: string): { Bucket: string; Key: string } {
    checkName(name);
    return { Bucket: this.#bucket, Key: this.#prefix + name };
  }

  /** Converts a listed key to a name. Callers delete what is listed, so the server's filter is checked again. */
  #nameOf(key: string | undefined, prefix: string): string | undefined {
    const name = key?.startsWith(this.#prefix + prefix) ? key.slice(this.#prefix.length) : '';
    return isObjectName(name) ? name : undefined;
  }

  /** Uploads a whole object or one part, and returns its ETag. */
  #upload(
    request: Request,
    { bytes, sha256 }: Part,
    part?: { UploadId: string; PartNumber: number },
  ): Promise<string> {
    const send = async (attempt: Attempt): Promise<string> => {
      const ContentMD5 = this.#requiresMd5 ? createHash('md5').update(bytes).digest('base64') : undefined;
      const input = { ...this.#object(request.name), Body: bytes, ContentMD5 };
      // The two commands have the same type as far as they are used here.
      const command = (
        part
          ? new this.#sdk.UploadPartCommand({ ...input, ...part })
          : new this.#sdk.PutObjectCommand({ ...input, ...this.#encryption })
      ) as PutObjectCommand;
      // Without this header, the signer would hash the whole part at once and block the event loop.
      command.middlewareStack.add(
        (next) => (args) => {
          (args.request as { headers: Record<string, string> }).headers['x-amz-content-sha256'] = sha256;
          return next(args);
        },
        { step: 'build' },
      );
      try {
        return etagOf(await this.#client.send(command, attempt));
      } catch (error) {
        if (ContentMD5 || !/content-md5/i.test(asError(error).message)) throw error;
        this.#requiresMd5 = true;
        return send(attempt);
      }
    };
    return this.#send(request, send);
  }

  /** SeaweedFS does not list when an upload began, but it lists the times of the parts. */
  async #firstPartTime(
    name: string,
    UploadId: string,
    signal: AbortSignal | undefined,
  ): Promise<Date | undefined> {
    const input = { ...this.#object(name), UploadId, MaxParts: 1 };
    const page = await this.#send({ verb: 'list', name, signal }, (attempt) =>
      this.#client.send(new this.#sdk.ListPartsCommand(input), attempt).catch(ignoring('NoSuchUpload')),
    );
    return page?.Parts?.[0]?.LastModified;
  }

  async #abort(name: string, UploadId: string, signal: AbortSignal | undefined): Promise<void> {
    const input = { ...this.#object(name), UploadId };
    await this.#send({ verb: 'delete', name, signal }, (attempt) =>
      this.#client
        .send(new this.#sdk.AbortMultipartUploadCommand(input), attempt)
        .catch(ignoring('NoSuchUpload')),
    );
  }

  async #send<Result>(
    { verb, name, signal }: Request,
    work: (attempt: Attempt) => Promise<Result>,
  ): Promise<Result> {
    for (let retries = 0; ; retries++) {
      if (this.#isClosed)
        throw new ObjectStoreError('unavailable', name, `the connection to ${this.location} is closed`);
      try {
        return await withDeadline(
          this.#timers,
          verb === 'write' ? UPLOAD_TIMEOUT_MS : TIMEOUT_MS,
          signal,
          work,
        );
      } catch (error) {
        checkNotCancelled(name, signal);
        if (asError(error).name === 'InvalidObjectState') throw new ArchivedObjectError(this.location, name);
        const { kind, reason } = describeFailure(error, this.#settings);
        if (kind === 'not-found') throw objectNotFound(this.location, name);
        const delayMs = RETRY_DELAYS_MS[retries];
        if (kind !== 'unavailable' || delayMs === undefined) {
          const mayLackEncryption = verb === 'write' && statusOf(error) === 403 && !this.#settings.sse;
          const hint = mayLackEncryption ? ', or set sse if the bucket policy requires encryption' : '';
          const message = `cannot ${verb} ${name || 'the objects'} in ${this.location}: ${reason}${hint}`;
          throw new ObjectStoreError(kind, name, message);
        }
        this.#onRetry(reason);
        await sleep(this.#timers, delayMs);
      }
    }
  }
}

/** Splits a body into parts, and hashes it as it arrives. An empty body has one empty part. */
async function* partsOf(body: ObjectBody): AsyncGenerator<Part> {
  const pieces: Uint8Array[] = [];
  let [hash, size] = [createHash('sha256'), 0];
  const finish = (isLast: boolean): Part => {
    const part = { bytes: Buffer.concat(pieces.splice(0), size), sha256: hash.digest('hex'), isLast };
    [hash, size] = [createHash('sha256'), 0];
    return part;
  };
  for await (const chunk of body instanceof Uint8Array ? [body] : body) {
    for (let at = 0; at < chunk.length;) {
      if (size === PART_BYTES) yield finish(false);
      const piece = chunk.subarray(at, at + PART_BYTES - size);
      pieces.push(piece);
      hash.update(piece);
      size += piece.length;
      at += piece.length;
    }
  }
  yield finish(true);
}

/** Reads the body of a response. The SDK's own timeouts end when the headers arrive. */
async function download(
  { Body, ContentRange, ContentLength = 0 }: GetObjectCommandOutput,
  range: GetOptions['range'],
  attempt: Attempt,
): Promise<Uint8Array> {
  const { position, length } = range ?? { position: 0, length: Number.POSITIVE_INFINITY };
  const body: AsyncIterable<Uint8Array> = addAbortSignal(attempt.abortSignal, Body as Readable);
  // Copying each chunk at once lets it be freed while that is still cheap for the garbage collector.
  let bytes = Buffer.allocUnsafeSlow(Math.min(length, ContentLength, 2 * PART_BYTES));
  // A server or a proxy may ignore the range and send the whole object.
  let [skip, size] = [ContentRange ? 0 : position, 0];
  for await (const chunk of body) {
    attempt.progress();
    if (size === length) break;
    const piece = chunk.subarray(skip, skip + length - size);
    skip = Math.max(0, skip - chunk.length);
    if (size + piece.length > bytes.length)
      bytes = Buffer.concat([bytes], Math.min(length, 2 * size + piece.length));
    bytes.set(piece, size);
    size += piece.length;
  }
  return new Uint8Array(bytes.buffer, bytes.byteOffset, size);
}

/** Local data is deleted after an upload, so a bare HTTP 200 from something other than S3 must not count. */
function etagOf({ ETag }: { readonly ETag?: string | undefined }): string {
  if (!ETag) throw new Error('the response has no ETag; check that the endpoint is an S3 server');
  return ETag;
}

function ignoring(name: string): (error: Error) => undefined {
  return (error) => {
    if (error.name !== name) throw error;
  };
}
