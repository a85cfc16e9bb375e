import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';

interface Action {
  readonly _index: string;
  readonly _id: string;
  readonly version?: number;
}

interface Item {
  readonly status: number;
  readonly error?: { readonly type: string; readonly reason: string };
}

const failed = (status: number, type: string, reason = type): Item => ({ status, error: { type, reason } });

/** An in-memory mock of the OpenSearch bulk API. */
export class BulkServer {
  /** Documents by `index/id`. */
  readonly documents = new Map<string, string>();
  /** The number of operations in each bulk request. */
  readonly requests: number[] = [];
  readonly authorizations: (string | undefined)[] = [];
  /** Ids in older backing indexes of a data stream. Searches find them, but they cause no conflict. */
  readonly older: string[] = [];
  /** The response to a request that looks for an index. */
  indexStatus = 200;
  /** Set to an error status to fail whole requests. */
  status = 200;
  error: object = { type: 'refused' };
  bytesMax = Number.POSITIVE_INFINITY;
  /** Overrides the result for a document. */
  resultFor: (id: string, document: string) => Item | undefined = () => undefined;
  readonly #versions = new Map<string, number>();
  readonly #server: Server;

  constructor(tls?: { readonly cert: Buffer; readonly key: Buffer }) {
    const respond = async (request: IncomingMessage) => {
      const chunks: Buffer[] = [];
      for await (const chunk of request) chunks.push(chunk);
      return this.#handle(request, Buffer.concat(chunks).toString());
    };
    const listener: Parameters<typeof createServer>[1] = async (request, response) => {
      const [status, body] = await respond(request);
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    };
    this.#server = tls ? createSecureServer(tls, listener) : createServer(listener);
  }

  async start(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #handle({ url = '', method, headers }: IncomingMessage, body: string): [number, object] {
    this.authorizations.push(headers.authorization);
    const errorResponse = (status: number): [number, object] => [status, { error: this.error, status }];
    if (this.status !== 200) return errorResponse(this.status);
    if (method === 'HEAD') return [this.indexStatus, {}];
    if (url.includes('_search'))
      return [200, { hits: { hits: this.older.filter((id) => body.includes(id)).map((_id) => ({ _id })) } }];
    if (!url.startsWith('/_bulk')) return [200, {}];
    const lines = body.split('\n').slice(0, -1);
    const items: Record<string, Item>[] = [];
    if (body.length > this.bytesMax) return errorResponse(413);
    while (lines.length > 0) {
      const [[name, action] = ['', {}]] = Object.entries(JSON.parse(lines.shift() ?? ''));
      const document = name === 'delete' ? '' : (lines.shift() ?? '');
      items.push({ [name]: this.#carryOut(name, action as Action, document) });
    }
    this.requests.push(items.length);
    return [200, { errors: items.some((item) => Object.values(item)[0]?.error), items }];
  }

  #carryOut(name: string, { _index: index, _id: id, version }: Action, document: string): Item {
    const other = this.resultFor(id, document);
    if (other) return other;
    const path = `${index}/${id}`;
    const isOld = name === 'create' ? this.documents.has(path) : (version ?? 0) <= this.#version(path);
    if (isOld) return failed(409, 'version_conflict_engine_exception');
    if (version !== undefined) this.#versions.set(path, version);
    if (name !== 'delete') this.documents.set(path, document);
    else if (!this.documents.delete(path)) return { status: 404 };
    return { status: 200 };
  }

  #version(path: string): number {
    return this.#versions.get(path) ?? -1;
  }
}
