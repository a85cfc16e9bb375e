import {
  checkName,
  checkNotCancelled,
  type GetOptions,
  type ObjectBody,
  type ObjectInfo,
  type ObjectStore,
  objectNotFound,
  type StoreRequestOptions,
} from '../../../../src/core/storage/object-store/object-store.ts';

interface Request {
  readonly operation: 'put' | 'get' | 'list' | 'delete';
  readonly name: string;
  readonly range?: GetOptions['range'];
}

/** An object store for unit tests, which responds without timers. */
export class MemoryObjectStore implements ObjectStore {
  readonly location = 'memory';
  readonly objects = new Map<string, { bytes: Uint8Array; modifiedMs: number }>();
  readonly requests: Request[] = [];
  /** The time of the next uploads. */
  nowMs = 0;
  /** Runs before each request takes effect. It can fail or delay the request. */
  before: ((request: Request) => unknown) | undefined;

  async put(name: string, body: ObjectBody, options?: StoreRequestOptions): Promise<void> {
    checkName(name);
    const chunks: Uint8Array[] = [];
    for await (const chunk of body instanceof Uint8Array ? [body] : body) chunks.push(chunk);
    await this.#begin({ operation: 'put', name }, options);
    this.objects.set(name, { bytes: new Uint8Array(Buffer.concat(chunks)), modifiedMs: this.nowMs });
  }

  async get(name: string, options: GetOptions = {}): Promise<Uint8Array> {
    const { range } = options;
    await this.#begin({ operation: 'get', name, range }, options);
    const bytes = this.objects.get(name)?.bytes;
    if (!bytes) throw objectNotFound(this.location, name);
    return bytes.slice(range?.position, range && range.position + range.length);
  }

  async *list(prefix: string, options?: StoreRequestOptions): AsyncGenerator<ObjectInfo> {
    await this.#begin({ operation: 'list', name: prefix }, options);
    for (const [name, { bytes, modifiedMs }] of [...this.objects])
      if (name.startsWith(prefix)) yield { name, sizeBytes: bytes.length, modifiedMs };
  }

  async delete(name: string, options?: StoreRequestOptions): Promise<void> {
    await this.#begin({ operation: 'delete', name }, options);
    this.objects.delete(name);
  }

  async abortUploads(): Promise<number> {
    return 0;
  }

  close(): void {}

  async #begin(request: Request, { signal }: StoreRequestOptions = {}): Promise<void> {
    this.requests.push(request);
    await this.before?.(request);
    checkNotCancelled(request.name, signal);
  }
}
