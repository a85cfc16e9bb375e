import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

interface GcsObject {
  readonly bytes: Buffer;
  readonly resource: { readonly md5Hash?: string; readonly metadata?: Readonly<Record<string, string>> };
}

/** A mock of the Google Cloud Storage JSON API, with one in-memory bucket. */
export class GcsServer {
  readonly bucket = 'archive';
  readonly objects = new Map<string, GcsObject>();
  /** Set to an error status to fail all requests. */
  status = 200;
  /** Some emulators overwrite an object despite `ifGenerationMatch`. */
  ignoresPreconditions = false;
  readonly #server: Server;

  constructor() {
    this.#server = createServer((request, response) => void this.#handle(request, response));
  }

  async start(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(request);
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://gcs');
    const [, bucket, name] = /\/storage\/v1\/b\/([^/]+)\/o\/?(.*)$/.exec(pathname) ?? [];
    const [status, result] =
      this.status === 200 && bucket === this.bucket
        ? this.#do(request, decodeURIComponent(name ?? ''), searchParams, body)
        : errorResponse(this.status === 200 ? 404 : this.status);
    const text = Buffer.isBuffer(result) ? result : JSON.stringify(result);
    response.writeHead(status, { 'content-type': 'application/json' }).end(text);
  }

  #do(
    { method, headers }: IncomingMessage,
    name: string,
    query: URLSearchParams,
    body: Buffer,
  ): [number, object] {
    if (method === 'GET' && name === '') {
      const names = [...this.objects.keys()].filter((each) => each.startsWith(query.get('prefix') ?? ''));
      // One object per page.
      const at = Number(query.get('pageToken'));
      const next = at + 1 < names.length ? { nextPageToken: String(at + 1) } : {};
      return [200, { items: names.slice(at, at + 1).map((each) => ({ name: each })), ...next }];
    }
    if (method === 'GET') {
      const found = this.objects.get(name);
      if (found && query.get('alt') === 'media')
        return [
          206,
          found.bytes.subarray(Number(/^bytes=(-\d+)$/.exec(headers.range ?? '')?.[1] ?? found.bytes.length)),
        ];
      return found ? [200, found.resource] : errorResponse(404);
    }
    if (method === 'DELETE') return this.objects.delete(name) ? [200, {}] : errorResponse(404);
    const created = query.get('name') ?? '';
    const isConditional = query.get('ifGenerationMatch') === '0' && !this.ignoresPreconditions;
    if (isConditional && this.objects.has(created)) return errorResponse(412);
    const object = partsOf(body, headers['content-type'] ?? '');
    if (createHash('md5').update(object.bytes).digest('base64') !== object.resource.md5Hash)
      return errorResponse(400);
    this.objects.set(created, object);
    return [200, object.resource];
  }
}

const errorResponse = (code: number): [number, object] => [
  code,
  { error: { code, message: `status ${code}` } },
];

/** Parses a multipart upload: the object's metadata in JSON, then its content. */
function partsOf(body: Buffer, contentType: string): GcsObject {
  const boundary = `--${/boundary="?([^";]+)/.exec(contentType)?.[1]}`;
  const part = (from: number) => {
    const start = body.indexOf('\r\n\r\n', body.indexOf(boundary, from)) + 4;
    return body.subarray(start, body.indexOf(`\r\n${boundary}`, start));
  };
  const resource = part(0);
  const bytes = part(resource.byteOffset - body.byteOffset + resource.length);
  return { resource: JSON.parse(resource.toString()), bytes };
}
