import type { CloseReason, Connection, ConnectionHandlers, Dialer } from '../../platform/ports.ts';
import { closeText, reasonOfCode } from '../tcp/close-reason.ts';
import { concatenate, totalBytes } from './ws-fragments.ts';

/**
 * How long a client waits for a response without receiving anything before it sends a liveness probe. The
 * browser API can neither send nor observe WebSocket pings.
 */
const SILENCE_MS_MAX = 3000;
/** Browsers have no drain event, so `bufferedAmount` is polled at this interval. */
const DRAIN_CHECK_MS = 5;

/**
 * Messages of at least this size are sent as a Blob. Smaller ones are cheaper to copy, since a Blob passes
 * through another process. Measured in Chromium: 65 KiB takes 0.25 ms copied and 0.7 ms as a Blob; 1 MiB
 * takes 20 ms and 5 ms.
 */
const BLOB_BYTES_MIN = 256 * 1024;

interface ConnectOptions {
  readonly messageBytesMax: number;
  readonly connectTimeoutMs: number;
  readonly blobBytesMin?: number;
}

/** Opens connections with the browser's own `WebSocket`, in pages and in workers. */
export class WebSocketDialer implements Dialer {
  readonly silenceMsMax = SILENCE_MS_MAX;

  connect(url: string, options: ConnectOptions, handlers: ConnectionHandlers): Connection {
    return new WebSocketConnection(url, options, handlers);
  }
}

class WebSocketConnection implements Connection {
  readonly remote: string;
  readonly #ws: WebSocket;
  readonly #handlers: ConnectionHandlers;
  readonly #messageBytesMax: number;
  readonly #blobBytesMin: number | undefined;
  readonly #deadline: ReturnType<typeof setTimeout>;
  /** Messages queued until the connection opens. */
  #unsent: (readonly Uint8Array[])[] = [];
  /** A browser WebSocket cannot be paused, so messages are queued here while reading is off. */
  #undelivered: Uint8Array[] = [];
  #reading = true;
  #opened = false;
  #ended = false;
  #drainCheck: ReturnType<typeof setTimeout> | undefined;
  /** The reason why the connection ended, if it was known before the socket closed. */
  #cause: CloseReason | undefined;

  constructor(url: string, options: ConnectOptions, handlers: ConnectionHandlers) {
    this.remote = url;
    this.#blobBytesMin = options.blobBytesMin;
    this.#handlers = handlers;
    this.#messageBytesMax = options.messageBytesMax;
    const ws = new WebSocket(url);
    this.#ws = ws;
    ws.binaryType = 'arraybuffer';
    ws.addEventListener('open', () => this.#open());
    ws.addEventListener('message', ({ data }) => this.#receive(data));
    // Ignore `error` events, since the `close` event that follows carries all available information.
    ws.addEventListener('error', () => {});
    ws.addEventListener('close', ({ code, reason }) => this.#closed(code, reason));
    const { connectTimeoutMs } = options;
    this.#deadline = setTimeout(() => {
      this.#fail({ code: 'timeout', message: `timed out after ${connectTimeoutMs} ms` });
    }, connectTimeoutMs);
  }

  get bufferedBytes(): number {
    // The WebSocket of workerd has no `bufferedAmount`.
    let bytes = this.#ws.bufferedAmount ?? 0;
    for (const parts of this.#unsent) bytes += totalBytes(parts);
    return bytes;
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#ended) return;
    if (!this.#opened) {
      this.#unsent.push(parts);
      return;
    }
    this.#ws.send(wholeMessage(parts, this.#blobBytesMin));
    if (this.#ws.bufferedAmount > 0) this.#drainCheck ??= setTimeout(this.#checkDrain, DRAIN_CHECK_MS);
  }

  setReading(reading: boolean): void {
    this.#reading = reading;
    if (reading && this.#undelivered.length > 0) setTimeout(() => this.#deliver());
  }

  close(reason = 'closed'): void {
    this.#end({ code: 'closed', message: 'closed by this side' }, 1000, reason);
  }

  #fail(cause: CloseReason): void {
    // Browsers do not allow sending close code 1002 (protocol error), so use a private code.
    this.#end(cause, 4002, cause.message);
  }

  #end(cause: CloseReason, code: number, text: string): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#cause = cause;
    this.#unsent = [];
    this.#undelivered = [];
    clearTimeout(this.#deadline);
    clearTimeout(this.#drainCheck);
    this.#ws.close(code, closeText(text));
  }

  #open(): void {
    clearTimeout(this.#deadline);
    if (this.#ended) return;
    this.#opened = true;
    this.#handlers.onOpen?.();
    for (const parts of this.#unsent.splice(0)) this.send(parts);
  }

  #receive(data: unknown): void {
    if (this.#ended) return;
    if (!(data instanceof ArrayBuffer)) {
      this.#fail({
        code: 'protocol',
        message: 'received a text message, but only binary messages are supported',
      });
    } else if (data.byteLength > this.#messageBytesMax) {
      const message = `a message of ${data.byteLength} bytes, above the limit of ${this.#messageBytesMax}`;
      this.#fail({ code: 'protocol', message, isOverLimit: true });
    } else {
      this.#undelivered.push(new Uint8Array(data));
      this.#deliver();
    }
  }

  #deliver(): void {
    while (this.#reading) {
      const message = this.#undelivered.shift();
      if (message === undefined) return;
      this.#handlers.onMessage([message]);
    }
  }

  readonly #checkDrain = (): void => {
    const drained = this.#ws.bufferedAmount === 0;
    this.#drainCheck = drained ? undefined : setTimeout(this.#checkDrain, DRAIN_CHECK_MS);
    if (drained) this.#handlers.onDrain?.();
  };

  #closed(code: number, text: string): void {
    this.#ended = true;
    this.#undelivered = [];
    clearTimeout(this.#deadline);
    clearTimeout(this.#drainCheck);
    this.#handlers.onClose(this.#cause ?? (this.#opened ? reasonOfCode(code, text) : NEVER_OPENED));
  }
}

/**
 * The close reason for a connection that never opened. It cannot be specific, because browsers hide the cause
 * to keep pages from scanning the local network.
 */
const NEVER_OPENED: CloseReason = {
  code: 'unreachable',
  message:
    "the browser does not say why: the node is down, or does not list this page's origin in allowedOrigins",
};

/** A byte array that is not backed by a SharedArrayBuffer, which the browser's WebSocket cannot send. */
type OwnBytes = Uint8Array<ArrayBuffer>;

/** Joins the parts of a message, since the browser API cannot send fragments. */
function wholeMessage(parts: readonly Uint8Array[], blobBytesMin = BLOB_BYTES_MIN): OwnBytes | Blob {
  const [only] = parts;
  if (parts.length === 1 && only !== undefined) return only as OwnBytes;
  const bytes = totalBytes(parts);
  if (bytes < blobBytesMin) return concatenate(parts, bytes) as OwnBytes;
  return new Blob([...parts] as OwnBytes[]);
}
