import type { Socket } from 'node:net';
import type {
  CloseReason,
  Connection,
  ConnectionHandlers,
  ConnectionTls,
  Logger,
  MessageLimit,
  Restriction,
} from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { nextTick, setImmediate, setTimeout } from '../../platform/time/timers.ts';
import type { BudgetShare, BufferBudget } from '../limits/buffer-budget.ts';
import { isHangUp, reasonOfSocketError } from '../tcp/close-reason.ts';
import { poolReads } from '../tcp/pooled-reads.ts';
import { readAfterReset } from '../tcp/sockets.ts';
import { mergeSmallParts } from '../websocket/ws-fragments.ts';
import { FrameReader, OversizedFrameError } from './kafka-frames.ts';

/** The idle time after which the kernel sends TCP keepalive probes. */
const KEEP_ALIVE_MS = 30_000;
/** The time allowed for flushing pending data on close. */
const CLOSE_TIMEOUT_MS = 1_000;
const CLOSED_BY_PEER: CloseReason = { code: 'closed', message: 'closed by peer' };

export interface KafkaConnectionOptions {
  readonly client: Pick<Connection, 'remote' | 'tls'>;
  readonly frameBytesMax: number;
  readonly idleTimeoutMs: number;
  readonly logger: Logger;
  readonly budget?: BufferBudget;
  /** The pool into which large requests are read. */
  readonly slabs?: Slabs | undefined;
}

/**
 * A `Connection` over an accepted TCP socket with Kafka framing. Messages passed to `send` must include the
 * size prefix.
 */
export class KafkaConnection implements Connection {
  readonly remote: string;
  readonly tls: ConnectionTls | undefined;
  readonly #socket: Socket;
  readonly #frames: FrameReader;
  readonly #logger: Logger;
  readonly #share: BudgetShare | undefined;
  #handlers: ConnectionHandlers | undefined;
  #limit: MessageLimit | undefined;
  #restriction: Restriction | undefined;
  #retainedBytes = 0;
  #reading = true;
  #closing = false;
  #hasHungUp = false;
  /** True from the close of the socket until `onClose`, while the remaining frames are delivered. */
  #isDraining = false;
  #corked = false;
  /** The reason why the connection ended, if it was known before the socket closed. */
  #cause: CloseReason | undefined;

  constructor(
    socket: Socket,
    { client, frameBytesMax, idleTimeoutMs, logger, budget, slabs }: KafkaConnectionOptions,
  ) {
    this.#socket = socket;
    this.#frames = new FrameReader(frameBytesMax, slabs);
    if (slabs) poolReads(socket, () => this.#frames.space);
    this.#logger = logger;
    this.remote = client.remote;
    this.tls = client.tls;
    this.#share = budget?.open(this.remote, (message) => this.#fail({ code: 'closed', message }));
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    socket.setTimeout(idleTimeoutMs, () => this.#idled(idleTimeoutMs));
    socket.on('error', (error) => {
      this.#cause ??= reasonOfSocketError(error);
    });
    socket.on('close', () => this.#socketClosed());
  }

  /** Sets the callbacks; messages are delivered from now on. */
  attach(handlers: ConnectionHandlers): void {
    this.#handlers = handlers;
    this.#socket.on('data', (chunk: Buffer) => this.#received(chunk));
    this.#socket.on('drain', () => {
      if (!this.#closing) handlers.onDrain?.();
    });
    if (handlers.onHangUp) readAfterReset(this.#socket, () => this.#hangUp());
  }

  get bufferedBytes(): number {
    return this.#hasHungUp ? 0 : this.#socket.writableLength;
  }

  send(parts: readonly Uint8Array[], onSent?: () => void): void {
    if (this.#closing || this.#hasHungUp) return;
    this.#cork();
    const written = (error?: Error | null) => {
      this.#account();
      if (!error) onSent?.();
    };
    const merged = mergeSmallParts(parts);
    for (const [index, part] of merged.entries())
      this.#socket.write(part, index === merged.length - 1 ? written : undefined);
    this.#account();
  }

  setReading(reading: boolean): void {
    if (this.#reading === reading) return;
    this.#reading = reading;
    if (!reading) this.#socket.pause();
    else setImmediate(() => this.#deliver());
  }

  limitMessages(limit: MessageLimit): void {
    this.#limit = limit;
    this.#frames.frameBytesMax = limit.bytesMax;
    this.#frames.onOutline = limit.mayDrain
      ? (request) => this.#handlers?.onOversized?.([request], limit.onExceeded())
      : undefined;
  }

  get unfinishedBytes(): number {
    return this.#frames.unfinishedBytes;
  }

  restrict(restriction: Restriction | undefined): void {
    this.#restriction = restriction;
    this.#share?.restrict(restriction);
  }

  retain(bytes: number): void {
    this.#retainedBytes = bytes;
    this.#account();
  }

  close(reason = 'closed by this side'): void {
    if (this.#closing) return;
    this.#closing = true;
    this.#cause ??= { code: 'closed', message: reason };
    if (this.#isDraining) setImmediate(() => this.#deliver());
    // Flush pending responses, but give up if the peer does not read them.
    this.#socket.destroySoon();
    setTimeout(() => this.#socket.destroy(), CLOSE_TIMEOUT_MS).unref();
  }

  #received(chunk: Buffer): void {
    if (this.#closing) return;
    this.#restriction?.beforeRead();
    this.#frames.push(chunk);
    if (this.#reading) this.#deliver();
    this.#frames.keepRest();
    this.#account();
    this.#restriction?.afterRead(chunk.length);
  }

  /** Delivers complete frames until reading is paused. Remaining data stays buffered until reading resumes. */
  #deliver(): void {
    try {
      while (this.#reading && !this.#closing) {
        const frame = this.#frames.next();
        if (frame === undefined) break;
        this.#handlers?.onMessage([frame]);
      }
    } catch (error) {
      this.#reject(error as Error);
      return;
    }
    if (this.#isDraining) {
      if (this.#reading || this.#closing) this.#closed();
    } else if (this.#reading && !this.#closing) this.#socket.resume();
  }

  #reject(error: Error): void {
    if (error instanceof OversizedFrameError && this.#limit) {
      this.#fail({ code: 'closed', message: this.#limit.onExceeded() });
      return;
    }
    this.#logger.warn(
      { remote: this.remote, reason: error.message },
      'Closing a Kafka connection because of a malformed frame',
    );
    this.#fail({ code: 'protocol', message: error.message });
  }

  #idled(idleTimeoutMs: number): void {
    this.#logger.debug({ remote: this.remote, idleTimeoutMs }, 'Closing an idle Kafka connection');
    this.#fail({ code: 'timeout', message: `nothing sent or received for ${idleTimeoutMs} ms` });
  }

  /** Destroys the socket immediately and records the cause. */
  #fail(cause: CloseReason): void {
    this.#cause ??= cause;
    this.#closing = true;
    this.#socket.destroy();
    if (this.#isDraining) setImmediate(() => this.#deliver());
  }

  /** Reports unsent and undelivered bytes to the buffer budget. */
  readonly #account = (): void => {
    if (!this.#closing) this.#share?.hold(this.bufferedBytes + this.#frames.heldBytes + this.#retainedBytes);
  };

  /** Batches the writes of the current tick into one system call. */
  #cork(): void {
    if (this.#corked) return;
    this.#corked = true;
    this.#socket.cork();
    nextTick(() => {
      this.#corked = false;
      this.#socket.uncork();
    });
  }

  #hangUp(): void {
    if (this.#hasHungUp || this.#closing) return;
    this.#hasHungUp = true;
    this.#handlers?.onHangUp?.();
  }

  #socketClosed(): void {
    if (this.#closing || !this.#handlers?.onHangUp || !isHangUp(this.#cause ?? CLOSED_BY_PEER)) {
      this.#closed();
      return;
    }
    // After a reset, a paused socket still holds the bytes that it had read ahead.
    const socket = this.#socket.removeAllListeners('data');
    if (socket.readableLength > 0) this.#frames.push(socket.read(socket.readableLength));
    this.#isDraining = true;
    this.#hangUp();
    this.#account();
    this.#deliver();
  }

  #closed(): void {
    this.#closing = true;
    this.#isDraining = false;
    this.#share?.close();
    this.#handlers?.onClose(this.#cause ?? CLOSED_BY_PEER);
  }
}
