import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { HttpResponse } from '../../platform/ports.ts';

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
};
/** A plain file name, with no path separator or leading dot. */
const NAME = /^[\w-][\w.-]*$/;

interface CachedFile {
  readonly etag: string;
  readonly plain: Uint8Array;
  readonly zipped: Uint8Array;
}

/** Serves the files of one directory. Each file is read, compressed and cached on first request. */
export class StaticFiles {
  readonly #directory: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #cached = new Map<string, Promise<CachedFile | undefined>>();

  /** `headers` are added to every file's response. */
  constructor(directory: string, headers: Readonly<Record<string, string>>) {
    this.#directory = directory;
    this.#headers = headers;
  }

  async handle(name: string, requestHeaders: Readonly<Record<string, string>>): Promise<HttpResponse> {
    const contentType = TYPES[extname(name)];
    const file = contentType && NAME.test(name) ? await this.#file(name) : undefined;
    if (!contentType || !file) return { status: 404, body: 'not found\n' };
    // `no-cache` makes browsers revalidate each time, so a new release is visible immediately.
    const headers = {
      ...this.#headers,
      etag: file.etag,
      'cache-control': 'no-cache',
      vary: 'accept-encoding',
    };
    if (requestHeaders['if-none-match'] === file.etag) return { status: 304, body: '', contentType, headers };
    if (!/\bgzip\b/.test(requestHeaders['accept-encoding'] ?? ''))
      return { status: 200, body: file.plain, contentType, headers };
    const zipped = { ...headers, 'content-encoding': 'gzip' };
    return { status: 200, body: file.zipped, contentType, headers: zipped };
  }

  #file(name: string): Promise<CachedFile | undefined> {
    const cached = this.#cached.get(name);
    if (cached) return cached;
    const read = load(join(this.#directory, name)).catch(() => {
      // Do not cache misses, or clients could exhaust memory by requesting arbitrary names.
      this.#cached.delete(name);
      return undefined;
    });
    this.#cached.set(name, read);
    return read;
  }
}

async function load(path: string): Promise<CachedFile> {
  const plain = await readFile(path);
  const hash = createHash('sha256').update(plain).digest('base64url');
  return { etag: `"${hash}"`, plain, zipped: await promisify(gzip)(plain) };
}
