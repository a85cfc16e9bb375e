/** Text requests and responses over HTTP between processes that share a secret. */

import { createHmac, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import {
  Agent,
  createServer,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import { registerTwin } from '../../platform/process/twin-classes.ts';

const CONNECTIONS_MAX = 1_024;
const CONNECTIONS_PER_PEER_MAX = 8;
const REQUEST_TIMEOUT_MS = 10_000;
const UNAUTHORIZED = 401;
const TOO_LARGE = 413;
const REASONS = {
  [UNAUTHORIZED]: 'the secret is missing or different',
  [TOO_LARGE]: 'a message exceeds messageBytesMax',
};

/** A failure that a retry would repeat. */
export class PeerRejection extends Error {}
registerTwin('PeerRejection', PeerRejection);

interface Address {
  readonly host: string;
  readonly port: number;
}

interface Handler {
  respond(request: string): string;
  onRejected(reason: string): void;
}

export class PeerHttp {
  readonly #secret: string;
  readonly #bytesMax: number;
  readonly #handler: Handler;
  readonly #server: Server;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS_PER_PEER_MAX });
  #expected: Buffer | undefined;

  constructor(secret: string, messageBytesMax: number, handler: Handler) {
    this.#secret = secret;
    this.#bytesMax = messageBytesMax;
    this.#handler = handler;
    this.#server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, (incoming, response) => {
      this.#serve(incoming, response).catch(() => response.destroy());
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.timeout = REQUEST_TIMEOUT_MS;
  }

  /** Returns the bound port. */
  async listen(host: string, port: number): Promise<number> {
    await once(this.#server.listen({ port, host, exclusive: true }), 'listening');
    const bound = (this.#server.address() as AddressInfo).port;
    this.#expected = Buffer.from(this.#credentialFor({ host, port: bound }));
    return bound;
  }

  async send({ host, port }: Address, text: string, signal: AbortSignal): Promise<string> {
    if (Buffer.byteLength(text) > this.#bytesMax) throw new PeerRejection(REASONS[TOO_LARGE]);
    const headers = { authorization: this.#credentialFor({ host, port }) };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host, port, method: 'POST', headers, signal, agent: this.#agent }, resolve)
        .on('error', reject)
        .end(text);
    });
    const { statusCode } = response;
    if (statusCode === 200 && this.#fits(response)) return textOf(response);
    response.destroy();
    if (statusCode === UNAUTHORIZED) throw new PeerRejection(REASONS[UNAUTHORIZED]);
    if (statusCode === 200 || statusCode === TOO_LARGE) throw new PeerRejection(REASONS[TOO_LARGE]);
    throw new Error(`${host}:${port} responded with status ${statusCode}`);
  }

  async close(): Promise<void> {
    this.#agent.destroy();
    this.#server.close().closeAllConnections();
    await once(this.#server, 'close');
  }

  /** A credential is valid for one address, so a process that inherits a dead peer's port cannot query the others. */
  #credentialFor({ host, port }: Address): string {
    return `Bearer ${createHmac('sha256', this.#secret).update(`${host}:${port}`).digest('hex')}`;
  }

  /** False also for a message that does not declare its length. */
  #fits({ headers }: IncomingMessage): boolean {
    return Number(headers['content-length']) <= this.#bytesMax;
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const reject = (status: keyof typeof REASONS): void => {
      this.#handler.onRejected(REASONS[status]);
      response.writeHead(status, { connection: 'close' }).end();
    };
    const given = Buffer.from(incoming.headers.authorization ?? '');
    if (given.length !== this.#expected?.length || !timingSafeEqual(given, this.#expected))
      return reject(UNAUTHORIZED);
    if (!this.#fits(incoming)) return reject(TOO_LARGE);
    const body = Buffer.from(this.#handler.respond(await textOf(incoming)));
    if (body.length > this.#bytesMax) return reject(TOO_LARGE);
    response
      .writeHead(200, { 'content-type': 'text/plain; charset=utf-8', 'content-length': body.length })
      .end(body);
  }
}

const textOf = async (message: IncomingMessage): Promise<string> =>
  Buffer.concat(await message.toArray()).toString();
