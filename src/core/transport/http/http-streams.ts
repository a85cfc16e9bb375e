/** Receives the body of an HTTP request and sends that of its response, within limits on time and memory. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HttpRequest, HttpResponse, Timers } from '../../platform/ports.ts';
import type { BudgetShare, BufferBudget } from '../limits/buffer-budget.ts';

/** The default time that a caller has to send the body of a request. */
const BODY_TIMEOUT_MS = 10_000;
/** A client that reads nothing for this long, while data waits for it, is disconnected. */
const STALL_TIMEOUT_MS = 60_000;
/** A streamed request that sends nothing for this long is disconnected, like an idle Kafka connection. */
const IDLE_TIMEOUT_MS = 600_000;
/** A response is written in pieces of this size, so that a slow reader is not mistaken for a stalled one. */
const PIECE_BYTES = 2 ** 18;

interface ExchangeParts {
  readonly timers: Timers;
  readonly budget: BufferBudget | undefined;
}

/** One request and its response. Whatever waits for the client counts against the node's buffer budget. */
export class HttpExchange {
  /** The client's address in log lines, if a trusted proxy has named one. */
  client: string | undefined;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #parts: ExchangeParts;
  #owner: Parameters<BudgetShare['restrict']>[0];
  #retained: BudgetShare | undefined;

  constructor(response: ServerResponse, parts: ExchangeParts) {
    this.#request = response.req;
    this.#response = response;
    this.#parts = parts;
  }

  /** The methods that a handler gets with its request. */
  get methods(): Required<Pick<HttpRequest, 'readBody' | 'readChunks' | 'onClose' | 'restrict' | 'retain'>> {
    return {
      readBody: (bytesMax, timeoutMs = BODY_TIMEOUT_MS) => this.#readBody(bytesMax, timeoutMs),
      readChunks: (unfinished, signal) => this.#readChunks(unfinished, signal),
      restrict: (owner) => {
        this.#owner = owner;
      },
      retain: (bytes) => this.#retain(bytes),
      onClose: (fn) => (this.#request.socket.destroyed ? fn() : void this.#response.once('close', fn)),
    };
  }

  /** Resolves once the socket has taken the whole response, so that pipelined responses cannot pile up. */
  async send({ status, body, stream, contentType, headers }: HttpResponse): Promise<void> {
    const response = this.#response;
    response.writeHead(status, {
      'content-type': contentType ?? 'text/plain; charset=utf-8',
      ...(!stream && { 'content-length': Buffer.byteLength(body) }),
      ...headers,
    });
    if (stream) {
      response.flushHeaders();
      if (this.#request.method !== 'HEAD') await stream((text) => this.#write(text));
      response.end();
    } else if (body.length > PIECE_BYTES) {
      await this.#write(body);
      response.end();
    } else response.end(body);
    if (response.writableLength > 0) await this.#waitFor('finish', 0);
  }

  /** Limits the time for which the rest of the body is discarded after the response. */
  limitDiscarding(): void {
    const request = this.#request;
    const { socket } = request;
    const { timers } = this.#parts;
    if (request.complete || socket.destroyed) return;
    const timer = timers.set(BODY_TIMEOUT_MS, () => socket.destroy());
    const cancel = () => {
      timers.clear(timer);
      socket.off('close', cancel);
    };
    request.once('end', cancel);
    socket.once('close', cancel);
  }

  get #isClosed(): boolean {
    return this.#response.destroyed || this.#request.socket.destroyed;
  }

  #openShare(): BudgetShare | undefined {
    const { socket } = this.#request;
    const remote = this.client ?? `${socket.remoteAddress}:${socket.remotePort}`;
    const share = this.#parts.budget?.open(remote, () => socket.destroy());
    share?.restrict(this.#owner);
    return share;
  }

  #retain(bytes: number): void {
    if (this.#isClosed) return;
    if (!this.#retained && bytes > 0) {
      this.#retained = this.#openShare();
      this.#response.once('close', () => this.#retained?.close());
    }
    this.#retained?.hold(bytes);
  }

  async #write(data: string | Uint8Array): Promise<void> {
    if (this.#isClosed) return;
    if (data.length <= PIECE_BYTES) return this.#response.write(data) ? undefined : this.#waitFor('drain', 0);
    const bytes = Buffer.from(data);
    for (let at = 0; at < bytes.length && !this.#isClosed; at += PIECE_BYTES)
      if (!this.#response.write(bytes.subarray(at, at + PIECE_BYTES)))
        await this.#waitFor('drain', bytes.length);
  }

  /** Waits for the client to read. */
  async #waitFor(event: 'drain' | 'finish', heldBytes: number): Promise<void> {
    if (this.#isClosed) return;
    const response = this.#response;
    const { socket } = this.#request;
    const { timers } = this.#parts;
    const share = this.#openShare();
    const timer = timers.set(STALL_TIMEOUT_MS, () => socket.destroy());
    await new Promise<void>((resolve) => {
      const resume = () => {
        response.off(event, resume);
        socket.off('close', resume);
        resolve();
      };
      response.on(event, resume);
      socket.on('close', resume);
      share?.hold(Math.max(heldBytes, response.writableLength));
    });
    timers.clear(timer);
    share?.close();
  }

  /**
   * After an error the rest of the body is read and discarded, since a client that is blocked on sending would never
   * read the response.
   */
  #readBody(bytesMax: number, timeoutMs: number): Promise<Uint8Array | 408 | 413> {
    const request = this.#request;
    const { timers } = this.#parts;
    return new Promise((resolve) => {
      // The parts are copied, because each is an object of over 100 bytes, even if it holds a single byte.
      let buffer: Uint8Array = Buffer.alloc(0);
      let bytes = 0;
      const share = this.#openShare();
      const finish = (outcome: Uint8Array | 408 | 413) => {
        timers.clear(timer);
        share?.close();
        request.off('data', onData).resume();
        buffer = Buffer.alloc(0);
        resolve(outcome);
      };
      const declared = Number(request.headers['content-length'] ?? bytesMax);
      const onData = (part: Uint8Array) => {
        const length = bytes + part.length;
        if (length > bytesMax) return finish(413);
        if (length > buffer.length) {
          const grown = Buffer.allocUnsafe(Math.min(declared, bytes + length));
          grown.set(buffer.subarray(0, bytes));
          buffer = grown;
        }
        buffer.set(part, bytes);
        bytes = length;
        share?.hold(buffer.length);
      };
      const timer = timers.set(timeoutMs, () => finish(408));
      request.on('data', onData);
      request.on('end', () => finish(buffer.subarray(0, bytes)));
      request.on('error', () => finish(408));
      request.on('close', () => finish(408));
      if (declared > bytesMax) finish(413);
      else if (request.destroyed) finish(408);
    });
  }

  /** Yields the body as it arrives. It ends early if the connection breaks. */
  async *#readChunks(
    unfinished: Parameters<NonNullable<HttpRequest['readChunks']>>[0],
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Uint8Array | 408> {
    const request = this.#request;
    const { timers } = this.#parts;
    const share = this.#openShare();
    let wake = () => {};
    const onEvent = () => wake();
    const events = ['readable', 'end', 'error', 'close'];
    for (const event of events) request.on(event, onEvent);
    signal?.addEventListener('abort', onEvent);
    try {
      while (!request.readableEnded && !request.destroyed) {
        if (signal?.aborted) return yield 408;
        const { bytes, timeoutMs } = unfinished() ?? { bytes: 0, timeoutMs: IDLE_TIMEOUT_MS };
        share?.hold(bytes);
        const chunk: Uint8Array | null = request.read();
        if (chunk) {
          yield chunk;
          continue;
        }
        let isLate = false;
        const timer = timers.set(Math.max(0, timeoutMs), () => {
          isLate = true;
          wake();
        });
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        timers.clear(timer);
        if (isLate && request.readableLength === 0) return yield 408;
      }
    } finally {
      share?.close();
      for (const event of events) request.off(event, onEvent);
      request.resume();
    }
  }
}
