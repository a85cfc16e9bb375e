import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { extname, join } from 'node:path';
import type { Duplex } from 'node:stream';
import type { Certificate } from '../../../src/cli/cluster/certificates.ts';

const root = join(import.meta.dirname, '../../..');
const TYPES: Readonly<Record<string, string>> = { '.js': 'text/javascript', '.map': 'application/json' };
const PAGE = `<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,"><title>odradek</title>
<script type="module">
import * as odradek from '/dist/browser/odradek.js';
import * as schemas from '/dist/browser/schema.js';
Object.assign(globalThis, { odradek, schemas });
</script>`;

/** The content security policy of `/strict`, which forbids `eval` and `new Function`. */
const STRICT = "script-src 'self' 'unsafe-inline'";

export interface PageServer {
  readonly origin: string;
  close(): Promise<void>;
}

interface PageServerOptions {
  /** If set, the page is served over HTTPS. */
  readonly certificate?: Certificate;
  /** Returns the port of the node to which connections to `/nodes` are proxied. */
  readonly nodePort?: () => number;
}

/** Serves the built bundles of the client and serializers, and a page that loads them. */
export async function servePages({ certificate, nodePort }: PageServerOptions = {}): Promise<PageServer> {
  const respond = ({ url = '/' }: IncomingMessage, response: ServerResponse) => {
    const path = url.split('?', 1)[0] ?? '/';
    if (path === '/' || path === '/strict') {
      if (path === '/strict') response.setHeader('content-security-policy', STRICT);
      response.setHeader('content-type', 'text/html').end(PAGE);
    } else if (/^\/dist\/browser\/[\w./-]+$/.test(path) && !path.includes('..')) {
      response.setHeader('content-type', TYPES[extname(path)] ?? 'text/plain');
      response.end(readFileSync(join(root, path)));
    } else {
      response.writeHead(404).end();
    }
  };
  const server = certificate
    ? createHttpsServer(
        { cert: readFileSync(certificate.certFile), key: readFileSync(certificate.keyFile) },
        respond,
      )
    : createServer(respond);
  server.on('upgrade', (request, socket, head) => {
    if (nodePort && /^\/nodes(\?|$)/.test(request.url ?? '')) forward(request, socket, head, nodePort());
    else socket.destroy();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    origin: `${certificate ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () =>
      new Promise((resolve) => {
        server.closeAllConnections();
        server.close(() => resolve());
      }),
  };
}

/** Forwards a WebSocket upgrade request unchanged, then relays data in both directions. */
function forward(request: IncomingMessage, page: Duplex, head: Buffer, port: number): void {
  const node = connect(port, '127.0.0.1');
  const headers = request.rawHeaders.map((text, index) => (index % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  node.write(`GET ${request.url} HTTP/1.1\r\n${headers.join('')}\r\n`);
  node.write(head);
  for (const [from, to] of [
    [page, node],
    [node, page],
  ] as const) {
    from.pipe(to);
    from.on('error', () => to.destroy());
    from.on('close', () => to.destroy());
  }
}
