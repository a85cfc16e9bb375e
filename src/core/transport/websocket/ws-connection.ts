import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type {
  CloseReason,
  Connection,
  ConnectionHandlers,
  ConnectionTls,
  ConnectionUse,
  MessageLimit,
  Restriction,
  SharedMessage,
} from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { nextTick, setImmediate } from '../../platform/time/timers.ts';
import type { BudgetShare, BufferBudget } from '../limits/buffer-budget.ts';
import { CERTIFICATE_ADVICE } from '../tcp/certificate-advice.ts';
import { closeText, isHangUp, reasonOfCode, reasonOfSocketError } from '../tcp/close-reason.ts';
import { poolReads } from '../tcp/pooled-reads.ts';
import { readAfterReset } from '../tcp/sockets.ts';
import { type BroadcastQueue, frameOf, pongFrameOf } from './ws-broadcast.ts';
import { fragmentsMax, mergeSmallParts, totalBytes } from './ws-fragments.ts';
import { COPY_BYTES_MAX, frameHeader, interceptPlainFrames, type Receiver, wholeFrame } from './ws-frames.ts';
import type { Heartbeat, MonitoredConnection } from './ws-heartbeat.ts';

/** The minimum overhead of a client frame: a 2-byte header and a 4-byte mask. */
const FRAME_HEADER_BYTES = 6;
/** The maximum overhead of a client frame, whose length then has 8 more bytes. */
const FRAME_HEADER_BYTES_MAX = 14;
/** The WebSocket close code for a message that exceeds the size limit (RFC 6455 section 7.4.1). */
const MESSAGE_TOO_BIG = 1009;
/**
 * A ping with only this byte asks for keepalives. A keepalive is an unsolicited pong (RFC 6455 section 5.5.3) with
 * this byte and the period.
 */
const KEEPALIVE = 0x4b;

/** A `Connection` over an incoming or outgoing WebSocket of the `ws` package. */
export class WsConnection implements Connection, MonitoredConnection {
  readonly remote: string;
  readonly tls: ConnectionTls | undefined;
  readonly askedNodeId: number | undefined;
  readonly proxy: string | undefined;
  readonly isRelayed: boolean | undefined;
  readonly #ws: WebSocket;
  readonly #heartbeat: Heartbeat;
  #handlers: ConnectionHandlers | undefined;
  #socket: Socket | undefined;
  /** Set if small messages bypass `ws`. Bun replaces that package with one that does not use the socket. */
  #receiver: Receiver | undefined;
  #opened = false;
  #reading = true;
  #closing = false;
  #hasHungUp = false;
  /** Set from the close of the socket until `onClose`, while the remaining messages are delivered. */
  #drainingAfter: CloseReason | undefined;
  #corked = false;
  /** Whether data was sent since the last `onDrain` call. */
  #drainOwed = false;
  /** The reason why the connection ended, if it was known before the socket closed. */
  #cause: CloseReason | undefined;
  /** Messages queued until the connection opens. */
  #unsent: (readonly Uint8Array[])[] = [];
  /**
   * Messages that arrived while reading was paused, held until it resumes. The `ws` package still emits the
   * messages that it had already read when it was paused.
   */
  readonly #undelivered: Uint8Array[][] = [];
  #stalledBytes = 0;
  #drainedBytes = 0;
  #messagesSent = 0;
  #messagesReceived = 0;
  #framesReceived = 0;
  /** The number of socket reads, if the connection has a buffer budget. */
  #reads = 0;
  #readBytes = 0;
  /** The socket whose reads are counted. */
  #charged: Socket | undefined;
  #share: BudgetShare | undefined;
  /** The number of received bytes that belong to complete messages, pings or pongs. */
  #wholeBytes = 0;
  #undeliveredBytes = 0;
  /** The unsent bytes that were last reported to the buffer budget. */
  #accountedOutputBytes = 0;
  #retainedBytes = 0;
  #restriction: Restriction | undefined;
  #broadcasts: BroadcastQueue | undefined;
  /** Frames of `sendShared` that wait for this connection's turn. */
  #shared: (readonly Uint8Array[])[] | undefined;
  #sharedBytes = 0;

  constructor(
    ws: WebSocket,
    remote: string,
    heartbeat: Heartbeat,
    {
      tls,
      askedNodeId,
      proxy,
      isRelayed,
    }: Pick<Connection, 'tls' | 'askedNodeId' | 'proxy' | 'isRelayed'> = {},
  ) {
    this.#ws = ws;
    this.tls = tls;
    this.askedNodeId = askedNodeId;
    this.proxy = proxy;
    this.isRelayed = isRelayed;
    this.remote = remote;
    this.#heartbeat = heartbeat;
    ws.binaryType = 'fragments';
    ws.on('message', (data, isBinary) => this.#received(data as Buffer[], isBinary));
    ws.on('ping', (data?: Buffer) => {
      this.#framesReceived += 1;
      if (data?.length === 1 && data[0] === KEEPALIVE) heartbeat.onKeepalivesRequested(this);
    });
    ws.on('pong', (data?: Buffer) => {
      this.#framesReceived += 1;
      if (data?.length === 2 && data[0] === KEEPALIVE) heartbeat.onKeepalive(this, data[1] as number);
    });
    ws.on('error', (error) => {
      // If the error is an oversized message, `MessageLimit.onExceeded` has already logged it. Record an
      // ordinary close in that case, so that it is not logged twice.
      const isReported = ws instanceof LimitedWebSocket && ws.isExceeded;
      this.#cause ??= isReported ? { code: 'closed', message: error.message } : reasonOf(error);
      // After an error, `ws` discards further input instead of buffering it. Stop counting this connection
      // against the node's buffer budget.
      this.#share?.close();
    });
    ws.on('close', (code, reason) => this.#socketClosed(reasonOfCode(code, reason.toString())));
  }

  /** Sets the callbacks. Call it before `opened`. */
  attach(handlers: ConnectionHandlers): void {
    this.#handlers = handlers;
  }

  /**
   * Starts the heartbeat and sends the queued messages. Call it after the WebSocket handshake. `socket` is
   * the underlying TCP socket, which in Bun is missing or has no byte counters. A node reads large messages into `slabs`.
   */
  opened(socket: Socket | undefined, slabs?: Slabs): void {
    this.#socket = socket;
    this.#opened = true;
    const { _socket, _receiver } = this.#ws as { _socket?: Socket; _receiver?: Receiver };
    if (_receiver && _socket === socket) {
      this.#receiver = _receiver;
      const spaceOf = interceptPlainFrames(_receiver, (parts) => this.#received(parts, true), slabs);
      if (socket && slabs) poolReads(socket, spaceOf);
      if (socket && this.#handlers?.onHangUp) readAfterReset(socket, () => this.#hangUp());
    }
    if (this.#closing) return;
    if (!this.#reading) this.#ws.pause();
    this.#heartbeat.add(this);
    this.#handlers?.onOpen?.();
    for (const parts of this.#unsent.splice(0)) this.send(parts);
  }

  /** Counts this connection's send and receive buffers against `budget`. Call it before `opened`. */
  charge(budget: BufferBudget, socket: Socket): void {
    const share = budget.open(this.remote, (message) => this.fail({ code: 'closed', message }));
    this.#share = share;
    this.#charged = socket;
    this.#wholeBytes = this.#receivedBytes();
    const control = (data: Buffer) => {
      this.#wholeBytes += FRAME_HEADER_BYTES + data.length;
    };
    this.#ws.on('ping', control);
    this.#ws.on('pong', control);
    // Update the buffer budget after each socket read. By then `ws` has emitted all complete messages in the
    // chunk, so only the bytes of an incomplete message are counted as buffered input.
    socket.prependListener('data', (chunk) => {
      this.#readBytes += chunk.length;
      this.#restriction?.beforeRead();
    });
    socket.on('data', (chunk) => {
      this.#reads += 1;
      this.#account();
      this.#restriction?.afterRead(chunk.length);
    });
  }

  restrict(restriction: Restriction | undefined): void {
    this.#restriction = restriction;
    this.#share?.restrict(restriction);
  }

  retain(bytes: number): void {
    this.#retainedBytes = bytes;
    this.#account();
  }

  get unfinishedBytes(): number {
    return Math.max(0, this.#receivedBytes() - this.#wholeBytes) + this.#undeliveredBytes;
  }

  /** Lets `sendShared` write frames directly to the socket. Only a server may, since clients mask their frames. */
  broadcastThrough(queue: BroadcastQueue): void {
    // Bun replaces the `ws` package with an implementation that does not use the socket.
    if (this.#ws instanceof LimitedWebSocket && this.#ws._receiver) this.#broadcasts = queue;
  }

  get bufferedBytes(): number {
    if (this.#hasHungUp) return 0;
    let bytes = this.#ws.bufferedAmount + this.#sharedBytes;
    for (const parts of this.#unsent) bytes += totalBytes(parts);
    return bytes;
  }

  get messages(): number {
    return this.#messagesSent + this.#messagesReceived;
  }

  get messagesSent(): number {
    return this.#messagesSent;
  }

  get use(): ConnectionUse {
    return this.#handlers?.use?.() ?? 'active';
  }

  get reading(): boolean {
    return this.#reading;
  }

  send(parts: readonly Uint8Array[], onSent?: () => void, isForNode = !this.#receiver?._isServer): void {
    if (this.#closing) return;
    if (!this.#opened) {
      this.#unsent.push(parts);
      return;
    }
    if (this.#ws.readyState !== this.#ws.OPEN) return;
    this.#cork();
    if (this.#shared) this.flushShared();
    this.#drainOwed = true;
    this.#messagesSent += 1;
    const written = onSent ? this.#written(onSent) : this.#sent;
    const bytes = totalBytes(parts);
    if (this.#receiver && bytes <= COPY_BYTES_MAX)
      this.#socket?.write(wholeFrame(parts, bytes, !this.#receiver._isServer), written);
    else this.#sendLarge(mergeSmallParts(parts), bytes, written, isForNode);
    this.#account();
  }

  /**
   * A node gets one frame, which it reads into one slab. A client gets a fragment per batch, so that a record which
   * the application keeps does not keep the whole response in memory.
   */
  #sendLarge(parts: readonly Uint8Array[], bytes: number, written: () => void, isForNode: boolean): void {
    const socket = isForNode && this.#receiver ? this.#socket : undefined;
    socket?.write(frameHeader(bytes, !this.#receiver?._isServer));
    for (const [index, part] of parts.entries()) {
      const fin = index === parts.length - 1;
      if (socket) socket.write(part, fin ? written : undefined);
      else this.#ws.send(part, { binary: true, fin }, fin ? written : undefined);
    }
  }

  #written(onSent: () => void): (error?: Error | null) => void {
    return (error) => {
      this.#sent();
      if (!error) onSent();
    };
  }

  sendShared(message: SharedMessage): void {
    if (this.#broadcasts === undefined) {
      this.send(message.parts);
      return;
    }
    message.framed ??= frameOf(message);
    this.#messagesSent += 1;
    this.#sharedBytes += message.bytes;
    this.#queueShared(this.#broadcasts, message.framed);
  }

  #queueShared(queue: BroadcastQueue, frame: readonly Uint8Array[]): void {
    if (this.#shared) this.#shared.push(frame);
    else {
      this.#shared = [frame];
      queue.add(this);
    }
  }

  /**
   * Writes the frames of `sendShared` with one system call, and returns their size. Bypassing `ws` keeps the
   * order, because without compression it queues nothing itself.
   */
  flushShared(): number {
    const frames = this.#shared;
    const bytes = this.#sharedBytes;
    const socket = this.#socket;
    this.#shared = undefined;
    this.#sharedBytes = 0;
    if (!frames || !socket || this.#ws.readyState !== this.#ws.OPEN) return 0;
    this.#drainOwed = true;
    const isVectored = frames.length > 1 || frames[0]?.length !== 1;
    if (isVectored) socket.cork();
    for (const frame of frames) for (const part of frame) socket.write(part, this.#sent);
    if (isVectored) socket.uncork();
    if (socket.writableLength > 0) this.#account();
    return bytes;
  }

  setReading(reading: boolean): void {
    if (this.#reading === reading) return;
    this.#reading = reading;
    if (!reading) this.#ws.pause();
    else setImmediate(() => this.#deliver());
  }

  limitMessages(limit: MessageLimit): void {
    if (this.#ws instanceof LimitedWebSocket) this.#ws.limitMessages(limit);
  }

  close(reason = 'closed'): void {
    if (this.#closing) return;
    this.#closing = true;
    this.#cause ??= { code: 'closed', message: 'closed by this side' };
    this.#unsent = [];
    this.#undelivered.length = 0;
    this.flushShared();
    this.#ws.close(1000, closeText(reason));
    // Resume reading, because the closing handshake completes only when the peer's close frame is read.
    if (this.#ws.isPaused) this.#ws.resume();
    if (this.#drainingAfter) setImmediate(() => this.#deliver());
  }

  /** Terminates the connection immediately and records the cause. */
  fail(cause: CloseReason): void {
    this.#cause ??= cause;
    this.#ws.terminate();
    if (this.#drainingAfter) this.close();
  }

  ping(): void {
    if (this.#ws.readyState === this.#ws.OPEN) this.#ws.ping();
  }

  requestKeepalives(): void {
    if (this.#ws.readyState === this.#ws.OPEN) this.#ws.ping(Buffer.of(KEEPALIVE));
  }

  /** Does nothing without a broadcast queue, as in Bun. The subscriber then gets no promise and keeps pinging. */
  sendKeepalive(intervals: number): void {
    if (this.#broadcasts) this.#queueShared(this.#broadcasts, pongFrameOf([KEEPALIVE, intervals]));
  }

  /**
   * Returns a counter that grows whenever data arrives. It counts reads or bytes, to detect progress within a large
   * message, and frames, for runtimes whose sockets have no byte counters.
   */
  receiveProgress(): number {
    // A node polls thousands of connections, and the socket's byte counter is a native call.
    return (this.#share ? this.#reads : this.#receivedBytes()) + this.#framesReceived;
  }

  drainedBytes(): number {
    const buffered = this.#ws.bufferedAmount;
    // Written bytes show that the peer is reading only if the kernel's send buffer was full, since until then
    // the kernel accepts data even for a dead peer. So advance the counter only if unsent data was waiting at
    // the previous check.
    if (this.#stalledBytes > 0) this.#drainedBytes = (this.#socket?.bytesWritten ?? 0) - buffered;
    this.#stalledBytes = buffered;
    return this.#drainedBytes;
  }

  timedOut(message: string): void {
    this.fail({ code: 'timeout', message });
  }

  #receivedBytes(): number {
    // A budget needs this several times per request, and `bytesRead` is a native call.
    if (this.#charged) return this.#readBytes + (this.#charged.readableLength ?? 0);
    return this.#socket?.bytesRead ?? 0;
  }

  /** Reports unsent bytes and partially received messages to the buffer budget. */
  #account(): void {
    if (this.#share === undefined || this.#closing) return;
    this.#accountedOutputBytes = this.#ws.bufferedAmount;
    this.#share.hold(this.#accountedOutputBytes + this.unfinishedBytes + this.#retainedBytes);
  }

  #received(fragments: Uint8Array[], isBinary: boolean): void {
    if (this.#closing) return;
    this.#messagesReceived += 1;
    this.#framesReceived += 1;
    // A message is complete, so stop counting the bytes read so far against the buffer budget. They may
    // include the start of the next message, in which case the budget undercounts by at most one socket read.
    // End users are too many for that, so only the message and its frame headers are discounted for them. One
    // more header allows for an empty last frame, which is not among the fragments.
    const bytes = isBinary ? totalBytes(fragments) : 0;
    const messageEnd = this.#wholeBytes + bytes + (fragments.length + 1) * FRAME_HEADER_BYTES_MAX;
    // Outgoing connections have neither a budget nor a restriction.
    if (this.#receiver?._isServer !== false)
      this.#wholeBytes = this.#restriction
        ? Math.min(messageEnd, this.#receivedBytes())
        : this.#receivedBytes();
    if (!isBinary) {
      this.#cause = {
        code: 'protocol',
        message: 'received a text message, but only binary messages are supported',
      };
      this.#ws.close(1003, 'binary messages only');
    } else if (!this.#reading || this.#undelivered.length > 0) {
      this.#undelivered.push(fragments);
      this.#undeliveredBytes += bytes;
    } else {
      this.#handlers?.onMessage(fragments);
    }
  }

  #deliver(): void {
    while (this.#reading && !this.#closing) {
      const message = this.#undelivered.shift();
      if (message === undefined) break;
      this.#undeliveredBytes -= totalBytes(message);
      this.#handlers?.onMessage(message);
    }
    this.#account();
    if (this.#drainingAfter) {
      if (this.#reading || this.#closing) this.#closed(this.#drainingAfter);
    } else if (this.#reading) this.#ws.resume();
  }

  /** Batches the frames of the current tick into one system call. */
  #cork(): void {
    if (this.#corked) return;
    this.#corked = true;
    this.#socket?.cork();
    nextTick(this.#uncork);
  }

  readonly #uncork = (): void => {
    this.#corked = false;
    this.#socket?.uncork();
    this.#sent();
  };

  readonly #sent = (): void => {
    const { bufferedAmount } = this.#ws;
    if (bufferedAmount !== this.#accountedOutputBytes) this.#account();
    if (!this.#drainOwed || this.#corked || bufferedAmount > 0) return;
    this.#drainOwed = false;
    if (!this.#closing && this.#ws.readyState === this.#ws.OPEN) this.#handlers?.onDrain?.();
  };

  #hangUp(): void {
    if (this.#hasHungUp || this.#cause) return;
    this.#hasHungUp = true;
    this.#handlers?.onHangUp?.();
  }

  #socketClosed(reason: CloseReason): void {
    this.#heartbeat.remove(this);
    if (this.#cause || !this.#handlers?.onHangUp || !isHangUp(reason)) {
      this.#closed(reason);
      return;
    }
    this.#drainingAfter = reason;
    this.#hangUp();
    this.#deliver();
  }

  #closed(reason: CloseReason): void {
    this.#closing = true;
    this.#drainingAfter = undefined;
    this.#share?.close();
    this.#undelivered.length = 0;
    this.#handlers?.onClose(this.#cause ?? reason);
  }
}

function reasonOf(error: Error & { code?: string; errors?: (Error & { code?: string })[] }): CloseReason {
  // A host name that resolves to several addresses fails with one error per address.
  const { message } = error.errors?.[0] ?? error;
  if (message === 'Unexpected server response: 503') return { code: 'closed', message: 'the server is full' };
  if (error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH')
    return { code: 'protocol', message, isOverLimit: true };
  // The peer went away during the handshake.
  if (message === 'socket hang up') return { code: 'reset', message };
  const advice = CERTIFICATE_ADVICE[error.code ?? ''];
  if (advice) return { code: 'protocol', message, advice };
  return reasonOfSocketError(error.errors?.[0] ?? error);
}

/**
 * An accepted WebSocket whose message size limit can change while it is open. `ws` compares its limit with the sizes
 * that the frames of a message announce, before it buffers them, but offers no way to change the limit or to name
 * it in the close frame. test/core/transport/message-limits.test.ts fails if a release of `ws` breaks this class.
 */
export class LimitedWebSocket extends WebSocket {
  declare _receiver: Receiver | null | undefined;
  #limit: MessageLimit | undefined;
  #isExceeded = false;

  /** True once a message has exceeded a limit that `limitMessages` set. */
  get isExceeded(): boolean {
    return this.#isExceeded;
  }

  limitMessages(limit: MessageLimit): void {
    this.#limit = limit;
    if (!this._receiver) return;
    // Use a limit of at least 1, because the `ws` package treats 0 as unlimited.
    this._receiver._maxPayload = Math.max(1, limit.bytesMax);
    // Each fragment is an object, even if it holds a single byte.
    this._receiver._maxFragments = fragmentsMax(limit.bytesMax);
  }

  override close(code?: number, reason?: string | Buffer): void {
    // The `ws` package calls `close` with MESSAGE_TOO_BIG in two cases: with a reason when it echoes the
    // peer's close frame, and without one when an incoming message exceeds our limit. In the second case, add
    // a reason that names the limit.
    if (code === MESSAGE_TOO_BIG && reason === undefined && this.#limit) {
      this.#isExceeded = true;
      super.close(code, closeText(this.#limit.onExceeded()));
    } else super.close(code, reason);
  }
}
