import { pipeline } from 'node:stream/promises';
import type { Bucket, GetFilesOptions, Storage } from '@google-cloud/storage';
import { bucketRequester, type Rejection } from './bucket.ts';
import type { ScratchFile } from './scratch-file.ts';
import type { Metadata, WriteOnceStore } from './write-once-store.ts';

/** A bucket of Google Cloud Storage. */
export class GcsObjectStore implements WriteOnceStore {
  readonly #bucket: Bucket;
  readonly #contentType: string;
  readonly #request;

  constructor(storage: Storage, bucket: string, contentType: string) {
    this.#bucket = storage.bucket(bucket);
    this.#contentType = contentType;
    this.#request = bucketRequester(this.#bucket.name, rejectionOf);
  }

  /** @throws SinkError if the bucket cannot be used */
  async check(): Promise<void> {
    // Test access by listing objects rather than by reading the bucket's metadata, because a principal that
    // may write objects may lack permission to read that metadata.
    await this.#request(() => this.#bucket.getFiles({ maxResults: 1, autoPaginate: false }));
  }

  async create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean> {
    const upload = this.#bucket.file(name).createWriteStream({
      resumable: false,
      validation: false,
      metadata: { contentType: this.#contentType, md5Hash: content.md5, metadata: { ...metadata } },
      preconditionOpts: { ifGenerationMatch: 0 },
    });
    return (await this.#request(() => pipeline(content.read(), upload), 412)) !== 412;
  }

  async metadata(name: string): Promise<Metadata | undefined> {
    const found = await this.#request(() => this.#bucket.file(name).getMetadata(), 404);
    if (found === 404) return undefined;
    return Object.fromEntries(
      Object.entries(found[0].metadata ?? {}).map(([key, value]) => [key, String(value)]),
    );
  }

  async tail(name: string, length: number): Promise<Buffer> {
    // A range request for an empty object fails with HTTP 416 (Range Not Satisfiable), so treat that status
    // as empty content.
    const found = await this.#request(() => this.#bucket.file(name).download({ end: -length }), 416);
    return found === 416 ? Buffer.alloc(0) : found[0].subarray(-length);
  }

  async *list(directory: string): AsyncGenerator<string> {
    let query: GetFilesOptions | null = { prefix: directory, autoPaginate: false };
    while (query) {
      const page: GetFilesOptions = query;
      const [files, next] = await this.#request(() => this.#bucket.getFiles(page));
      for (const { name } of files) yield name;
      query = next;
    }
  }

  async remove(name: string): Promise<void> {
    await this.#request(() => this.#bucket.file(name).delete(), 404);
  }

  async close(): Promise<void> {}
}

const REJECTIONS: ReadonlySet<unknown> = new Set([401, 403, 404]);
const NO_CREDENTIALS = 'Could not load the default credentials';

function rejectionOf(error: Error): Rejection {
  const { code } = error as { readonly code?: unknown };
  const isPermanent = REJECTIONS.has(code) || error.message.includes(NO_CREDENTIALS);
  return { status: code, isPermanent, cause: error };
}
