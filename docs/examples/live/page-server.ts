import { createReadStream, existsSync } from 'node:fs';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { extname, join, resolve } from 'node:path';
import { airports, outlines } from './map-data.ts';

const root = resolve(import.meta.dirname, '../../..');
const HOST = '127.0.0.1';
const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json',
  '.map': 'application/json',
};

/** The settings that the page needs to connect to the cluster. */
export interface PageConfig {
  readonly bootstrap: string;
  /** The flights are replayed this many times faster than in reality. */
  readonly speed: number;
}

/** Serves `docs/examples/live/page`, the browser client bundle and the map data on the loopback interface. */
export class PageServer {
  readonly #server: Server;
  #config: PageConfig | undefined;

  private constructor() {
    this.#server = createServer(({ url = '/' }, response) =>
      this.#respond(url.split('?', 1)[0] ?? '/', response),
    );
  }

  /**
   * Listens on `port`, or on a free port if it is 0.
   * @throws Error if the port is in use.
   */
  static async listen(port: number): Promise<PageServer> {
    const pages = new PageServer();
    await new Promise<void>((done, fail) => {
      pages.#server.once('error', fail).listen(port, HOST, done);
    });
    return pages;
  }

  get url(): string {
    return `http://${HOST}:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The origins that the page may have in a browser. */
  get origins(): string[] {
    return [this.url, this.url.replace(HOST, 'localhost')];
  }

  /** Gives the page its settings, without which it cannot connect. */
  serve(config: PageConfig): void {
    this.#config = config;
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((done) => this.#server.close(done));
  }

  #respond(path: string, response: ServerResponse): void {
    if (path === '/config.json' && this.#config) json(response, this.#config);
    else if (path === '/us.json') json(response, outlines());
    else if (path === '/airports.json') json(response, airports());
    else sendFile(response, fileOf(path));
  }
}

/** Maps a URL path to a file of the page or of the client bundle. */
function fileOf(path: string): string | undefined {
  const [, directory, name] = /^(\/odradek)?\/((?:chunks\/)?[\w-][\w.-]*)?$/.exec(path) ?? [];
  if (directory !== undefined) return name && join(root, 'dist/browser', name);
  return path === '/' || name ? join(root, 'docs/examples/live/page', name ?? 'index.html') : undefined;
}

function sendFile(response: ServerResponse, file: string | undefined): void {
  if (file === undefined || !existsSync(file)) {
    response.writeHead(404, { 'content-type': 'text/plain' }).end('not found\n');
    return;
  }
  response.writeHead(200, { 'content-type': TYPES[extname(file)] ?? 'application/octet-stream' });
  createReadStream(file).pipe(response);
}

function json(response: ServerResponse, body: unknown): void {
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}
