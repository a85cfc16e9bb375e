/**
 * Ports are the interfaces through which nodes and clients access their environment. Each has a Node.js
 * implementation in this directory (for the network, in `transport/`) and a simulated one in `chaos/sim/`.
 * Apart from the top-level programs (`cli/`, `testing/`), no other code in `src/` reads a clock, sets a
 * timer, draws a random number, or opens a file or socket.
 */

import type { ObjectStore } from './object-store-port.ts';
import { registerTwin } from './process/twin-classes.ts';
import type { Slabs } from './slabs.ts';

export interface Clock {
  /** Milliseconds since the Unix epoch. The value can jump, so use it only for record timestamps and logs. */
  wallMs(): number;
  /**
   * Milliseconds since an arbitrary origin. The value never decreases, so use it for all timeouts and
   * intervals.
   */
  monotonicMs(): number;
  /** The time that a test has skipped for delayed jobs. Only `odradek/testing` sets it. */
  readonly timeAdvance?: TimeAdvance | undefined;
  /** Set on the clock of a node, whose `wallMs` returns the cluster's time. See `time/agreed-time.ts`. */
  readonly agreement?: TimeAgreement | undefined;
}

/** How far the time that a node's `wallMs` returns can be trusted. */
export interface TimeAgreement {
  /** False until a majority of the nodes has agreed on the time, and while a sudden jump is unconfirmed. */
  readonly isAgreed: boolean;
  /** True while the clocks that can be read are far apart, and none has a majority. `wallMs` is the latest of them. */
  readonly isDisputed?: boolean;
  /** True until the first agreement, while `wallMs` is only this machine's clock. */
  readonly isGuessed: boolean;
  /** The amount by which `wallMs` may be ahead of the true time while it is not agreed. Never negative. */
  readonly unconfirmedMs: number;
  /** The error of `wallMs - unconfirmedMs` if that time was read over the network, and 0 if it is this machine's. */
  readonly readingErrorMs?: number;
  /** How far this machine's own clock is ahead (positive) or behind, or 0 if it agrees with the cluster. */
  readonly skewMs: number;
}

/** How far job time is ahead of the wall clock. See `time/job-time.ts`. */
export interface TimeAdvance {
  /** The sum of all advances, in milliseconds. */
  readonly totalMs: number;
  /** Calls `listener` after each advance. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void;
}

/** An opaque handle of one pending timer. */
export type Timer = { readonly timer: unknown };

export interface Timers {
  /** Runs `fn` once, `delayMs` (>= 0) from now. */
  set(delayMs: number, fn: () => void): Timer;
  /** Cancels a timer; a timer that already fired is ignored. */
  clear(timer: Timer): void;
  /** Runs `fn` in a later event loop iteration, after pending I/O (`setImmediate`). */
  soon(fn: () => void): void;
}

export interface Random {
  /** Returns a random float in [0, 1). */
  float(): number;
  /** Returns `length` random bytes, suitable for identifiers. */
  bytes(length: number): Uint8Array;
}

export type HashName = 'sha256' | 'sha512';

/** Cryptographic hash functions. The browser implementation supports only `sha256`. */
export interface Digests {
  hash(hash: HashName, data: Uint8Array): Uint8Array;
  hmac(hash: HashName, key: Uint8Array, data: Uint8Array): Uint8Array;
  /** Derives a key of the same length as the hash's output. */
  pbkdf2(hash: HashName, password: Uint8Array, salt: Uint8Array, iterations: number): Uint8Array;
}

/**
 * The reason why a connection closed. The values of `code` are stable. `oversized` means that a sent message
 * exceeded the peer's size limit.
 */
export interface CloseReason {
  readonly code: 'refused' | 'timeout' | 'closed' | 'reset' | 'protocol' | 'unreachable' | 'oversized';
  readonly message: string;
  /** True if this side received a message larger than its own `messageBytesMax`. `code` is then `protocol`. */
  readonly isOverLimit?: boolean;
  /** The remedy, if this side rejected the peer's TLS certificate. */
  readonly advice?: string;
}

/** The TLS identity of the peer. */
export interface ConnectionTls {
  /** The subject of the peer's certificate, if it presented one signed by a trusted CA. */
  readonly subject: string | undefined;
}

/** A limit on the size of the messages that a connection receives. */
export interface MessageLimit {
  readonly bytesMax: number;
  /**
   * Whether an oversized message may be read and discarded so that it gets an error response. Otherwise the
   * connection is closed.
   */
  readonly mayDrain: boolean;
  /** Called when a message declares a size above the limit. Returns the reason to report to the sender. */
  onExceeded(): string;
}

/** An encoded message that may be sent on many connections. */
export interface SharedMessage {
  readonly parts: readonly Uint8Array[];
  /** The total size of the parts. */
  readonly bytes: number;
  /** The message with the transport's framing, cached by the first connection that sends it. */
  framed: readonly Uint8Array[] | undefined;
}

/** The server's side of a connection, for messages that are not responses. */
export interface PushChannel {
  /** Bytes that the client has not read. */
  readonly bufferedBytes: number;
  /** Queues a message. `onSent` is that of `Connection.send`. */
  push(message: SharedMessage, onSent?: () => void): void;
  /** Sets the one function that is called whenever a backlog has drained. */
  onDrain(fn: () => void): void;
}

/** How a connection accounts for an end user, or for a client that has yet to authenticate. */
export interface Restriction {
  readonly user: string;
  /** Called before the connection is closed to free memory. Returns the name and value of the limit. */
  onEvicted(): string;
  readonly messageBytesMax: number;
  /** Called for a larger message. Returns the name and value of the limit. */
  onOversized(): string;
  /** Called before and after the bytes of each socket read are processed. */
  beforeRead(): void;
  afterRead(bytes: number): void;
}

/**
 * A message-oriented, ordered, reliable connection, such as a WebSocket. A message is a list of byte arrays
 * (parts). Part boundaries are not preserved in transit, so decoders must not rely on them.
 */
export interface Connection {
  /** The peer's address, for logs. */
  readonly remote: string;
  /** The TLS identity of the peer, or undefined on a connection without TLS. */
  readonly tls?: ConnectionTls | undefined;
  /** The address of the socket, if a trusted proxy has named another client as `remote` in a header. */
  readonly proxy?: string | undefined;
  /** Whether the connection comes from a browser or through a proxy, trusted or not. */
  readonly isRelayed?: boolean | undefined;
  /** The node that the client requested in its URL (`?node=`), or undefined for any node. */
  readonly askedNodeId?: number | undefined;
  /** Bytes queued by `send` and not yet written to the kernel. */
  readonly bufferedBytes: number;
  /**
   * Queues a message, or drops it if the connection is closed. The parts are not copied and must not be
   * modified. `onSent` signals that they can be reused, but is not guaranteed to be called. `isForNode` is a hint
   * that the caller of an accepted connection is another node.
   */
  send(parts: readonly Uint8Array[], onSent?: () => void, isForNode?: boolean): void;
  /** Like `send`, but cheaper for a message with many recipients. Messages of both methods stay in order. */
  sendShared?(message: SharedMessage): void;
  /** Pauses or resumes message delivery. Pausing applies TCP backpressure to the sender. */
  setReading(reading: boolean): void;
  /**
   * Rejects messages above the limit before they are buffered. Implementations that do not buffer omit this
   * method.
   */
  limitMessages?(limit: MessageLimit): void;
  /** The bytes that have arrived and not been delivered. */
  readonly unfinishedBytes?: number;
  /** Treats the peer as an end user, or with undefined as a service. */
  restrict?(restriction: Restriction | undefined): void;
  /** Sets the memory that delivered messages still occupy, which counts like the connection's own buffers. */
  retain?(bytes: number): void;
  close(reason?: string): void;
}

/**
 * How closely a dialer checks that the peer is alive. A `subscribed` connection only waits for pushed messages, and
 * nothing depends on an `unused` one.
 */
export type ConnectionUse = 'active' | 'subscribed' | 'unused';

/** What an outgoing connection is waiting for. `lookup` is the resolution of the host name. */
export type ConnectionStep = 'lookup' | 'connect' | 'TLS' | 'authentication' | 'response';

/** Callbacks of a connection. `onClose` is called last and exactly once, even if connecting failed. */
export interface ConnectionHandlers {
  /** Called when an outgoing connection is established. Not called for accepted connections. */
  onOpen?(): void;
  /**
   * Called as an outgoing connection advances, if the dialer can observe that. A lookup has its own timeout, and
   * `connectTimeoutMs` starts again with the `connect` step that follows it.
   */
  onStep?(step: ConnectionStep): void;
  onMessage(parts: Uint8Array[]): void;
  /**
   * Called for a request that exceeded the `MessageLimit`. `parts` holds the request without its records, for
   * building an error response.
   */
  onOversized?(parts: Uint8Array[], reason: string): void;
  /** Called when a backlog in `bufferedBytes` has drained to almost zero. */
  onDrain?(): void;
  /** Returns the current use of an outgoing connection. Without this method, the connection is always `active`. */
  use?(): ConnectionUse;
  /**
   * Called when the peer has closed or reset the connection, so nothing more can be sent. With this method, the
   * messages that had arrived are still delivered, and `onClose` follows them, once reading is not paused.
   */
  onHangUp?(): void;
  onClose(reason: CloseReason): void;
}

/** A plain HTTP request to a listener. */
export interface HttpRequest {
  readonly method: string;
  /** The path and the query, as they were sent. */
  readonly url: string;
  /** The address of the caller, which a trusted proxy may have named. */
  readonly remote: string;
  /** The address of the socket, if a trusted proxy has named the caller in a header. */
  readonly proxy?: string | undefined;
  /** Whether the caller used TLS, up to this node or to a trusted proxy. */
  readonly isEncrypted: boolean;
  /** The request headers, keyed by lower-case name. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Reads the body; call it at most once. Resolves with an HTTP status instead if the body exceeds `bytesMax`
   * (413) or times out (408).
   */
  readBody(bytesMax: number, timeoutMs?: number): Promise<Uint8Array | 408 | 413>;
  /**
   * Reads a body of any length as it arrives, instead of `readBody`. It yields 408 and ends if a chunk is late,
   * or `signal` is aborted.
   * Before each wait, `unfinished` reports the bytes that the handler keeps of an incomplete item, and how long it waits.
   */
  readChunks?(
    unfinished: () => { readonly bytes: number; readonly timeoutMs: number } | undefined,
    signal?: AbortSignal,
  ): AsyncIterable<Uint8Array | 408>;
  /** Reports the bytes that the handler keeps for the response. If the node's buffers are full, it may disconnect. */
  retain?(bytes: number): void;
  /** Counts what waits for this client against the buffers of end users, or with undefined no longer does. */
  restrict?(owner: Pick<Restriction, 'user' | 'onEvicted'> | undefined): void;
  /** The subject of the caller's verified certificate, if it sent one. */
  readonly subject?: string | undefined;
  /**
   * `listed`: the origin, or without one the host, is the cluster's own or is named in `allowedOrigins`.
   * `wildcard`: only `*` allows the origin. `foreign`: nothing does. `unknownHost`: there is no origin, and a
   * page on the request's host would be foreign.
   */
  readonly originTrust?: 'listed' | 'wildcard' | 'foreign' | 'unknownHost';
  /** Calls `fn` once the response is complete or the connection has closed. */
  onClose?(fn: () => void): void;
}

export interface HttpResponse {
  readonly status: number;
  readonly body: string | Uint8Array;
  /** Writes the body in parts, instead of `body`. `write` resolves when the connection can take more or has closed. */
  readonly stream?: (write: (text: string) => Promise<void>) => Promise<void>;
  /** The value of the Content-Type header. Defaults to plain text. */
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A socket that a listener has just accepted, before TLS, HTTP or any message. */
interface AcceptedSocket {
  /** The peer's address. Connections and HTTP requests on this socket have it as `proxy`, or else as `remote`. */
  readonly remote: string;
  destroy(): void;
  onClose(fn: () => void): void;
}

export interface ListenOptions {
  /** The listener's name in the node's config. Defaults to the inter-node listener. */
  readonly name?: string;
  readonly host: string;
  /** The port to listen on. With 0, the system picks a free port, which `Listener.port` reports. */
  readonly port: number;
  readonly messageBytesMax: number;
  readonly connectionsMax: number;
  /**
   * Returns the addresses (`host:port`) of all nodes. Browser pages served from one of them pass the origin
   * check.
   */
  clusterAddresses?(): Iterable<string>;
  /** Handles plain HTTP requests. If omitted, every path returns 404. */
  onHttp?(request: HttpRequest): Promise<HttpResponse>;
  /**
   * Called for every accepted socket, on networks that use sockets. If set, this callback is responsible for
   * enforcing connection limits.
   */
  onSocket?(socket: AcceptedSocket): void;
  /** Called when a connection is refused before it is established. */
  onRefused?(reason: 'connectionsMax' | 'origin'): void;
  /** Called when a node or client connects. Returns the handlers for the new connection. */
  onConnection(connection: Connection): ConnectionHandlers;
}

export interface Listener {
  readonly port: number;
  /** Stops accepting and closes every accepted connection. */
  close(): Promise<void>;
}

/** The client side of a network, which opens connections to `ws://host:port`. */
export interface Dialer {
  /**
   * How long a client waits for a response without receiving anything before it sends a liveness probe. Set
   * only if connections cannot detect a dead peer themselves, as in browsers.
   */
  readonly silenceMsMax?: number;
  /** Looks up the host of a URL that may be needed later, when the name server may be down. */
  prefetch?(url: string): void;
  /** @internal Makes the next connection look up a URL's host again, because its address has led to another node. */
  expire?(url: string): void;
  /** @internal True if pings have covered all connections since this wall-clock time, so the process was not frozen. */
  hasMonitoredSince?(wallMs: number): boolean;
  connect(
    url: string,
    options: {
      readonly messageBytesMax: number;
      readonly connectTimeoutMs: number;
      /** @internal The host for which the server's TLS certificate must be valid, instead of the one in the URL. */
      readonly certifiedHost?: string;
    },
    handlers: ConnectionHandlers,
  ): Connection;
}

/** The server side of a network, which accepts connections. */
export interface Acceptor {
  listen(options: ListenOptions): Promise<Listener>;
}

export interface Network extends Dialer, Acceptor {
  /**
   * Opens and closes a TCP connection to the host of a URL, without any handshake. Resolves with the error if the
   * connection fails, but not if the lookup does.
   */
  tryTcp?(url: string, timeoutMs: number): Promise<string | undefined>;
}

/** An open file. Reads may run concurrently, but the caller must serialize writes and truncations. */
export interface DiskFile {
  /**
   * Reads `length` bytes at `position`, or fewer at the end of the file. The implementation may use `into`, a
   * buffer of that length, for the result.
   *
   * A `cached` read is expected to hit the page cache, so the implementation may block while it runs.
   */
  read(position: number, length: number, into?: Uint8Array, mode?: 'cached'): Promise<Uint8Array>;
  /** A `cached` read without a promise. Returns false, for any reason, unless it has filled `into`. It never throws. */
  tryRead?(position: number, into: Uint8Array): boolean;
  /** Reads on this thread, however long that takes, and returns the length. The files of `Platform.disk` have it. */
  readBlocking?(position: number, into: Uint8Array): number;
  /**
   * Writes all parts consecutively at `position`, retrying short writes. The data is not durable until
   * `sync`.
   */
  write(position: number, parts: readonly Uint8Array[]): Promise<void>;
  /**
   * Like `write`, but resolves when these bytes are durable. Earlier unsynced writes may remain volatile.
   * After a failure the state of the bytes is unknown, as with `sync`.
   *
   * A `direct` write bypasses the page cache where supported, and then leaves padding (`disk/blocks.ts`). It
   * must be an append: only padding may follow `position`, and the file must not be modified concurrently.
   */
  writeDurably(position: number, parts: readonly Uint8Array[], mode?: 'direct'): Promise<void>;
  /**
   * Calls fdatasync. After a failure the state of the file is unknown, so the caller must treat it as fatal
   * and never retry.
   */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  size(): Promise<number>;
  close(): Promise<void>;
}

/** The total size of a volume and the free space available to this process. */
export interface DiskSpace {
  /** Set if overwriting a file needs free space too. */
  readonly isCopyOnWrite?: true;
  readonly totalBytes: number;
  readonly usableBytes: number;
}

/** Options for `Disk.open`. A file is always opened for both reading and writing. */
export interface OpenOptions {
  /** Whether to create the file if it does not exist. */
  readonly create?: boolean;
  /** A hint that most writes will use `writeDurably`, which makes those writes cheaper. */
  readonly durable?: boolean;
}

/**
 * A file system. Paths use `/` and are absolute or relative to the working directory. Operations fail with
 * `DiskError`.
 */
export interface Disk {
  open(path: string, options?: OpenOptions): Promise<DiskFile>;
  /** Creates the directory and its parents. */
  mkdir(path: string): Promise<void>;
  /** Lists a directory in sorted order. Fails with `ENOENT` if it does not exist. */
  readDir(path: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  rename(from: string, to: string): Promise<void>;
  /** Removes a file or a directory tree, if it exists. The space of large files is reclaimed gradually. */
  remove(path: string): Promise<void>;
  /** Makes the creation, renaming and removal of a directory's entries durable. */
  syncDir(path: string): Promise<void>;
  space(path: string): Promise<DiskSpace>;
  /**
   * Returns an id that changes when the machine reboots. An unchanged id means that unsynced writes in the
   * page cache have not been lost.
   */
  bootId(): Promise<string>;
  /**
   * Returns an id that tells a directory from any copy of it on this machine. Undefined if the disk cannot have
   * such copies.
   */
  directoryId?(path: string): Promise<string | undefined>;
}

/** A worker thread that handles one request at a time. */
export interface BackgroundThread {
  /**
   * Sends a request and returns the response. Both must be plain data. Rejects if the handler throws or the
   * thread has exited.
   */
  ask(request: unknown): Promise<unknown>;
  end(): void;
}

/** A disk operation failed. `code` is the errno name (`ENOENT`, `ENOSPC`, `EIO`, ...). */
export class DiskError extends Error {
  override readonly name = 'DiskError';
  readonly code: string;
  readonly path: string;
  constructor(code: string, path: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.path = path;
  }
}
registerTwin('DiskError', DiskError);

/** A structured logger with pino's signature: an object of fields, then a constant message. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
  child(fields: object): Logger;
}

/** The declaration of a metric. docs/reference/metrics.md is generated from these declarations. */
export interface Metric {
  /** The metric name, in the form `odradek_..._<unit>`. By Prometheus convention, counters end in `_total`. */
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** The meaning of the metric, in one line. */
  readonly help: string;
  /** The condition under which an operator should investigate. */
  readonly worry?: string;
  /** Label names; values are given in this order. */
  readonly labels?: readonly string[];
  /** Upper bounds of a histogram's buckets, ascending. */
  readonly buckets?: readonly number[];
}

export interface Counter {
  add(amount?: number): void;
}

export interface Histogram {
  observe(value: number): void;
}

/** Reports the current value of a counter or gauge for the given label values during a scrape. */
export type Sample = (metric: Metric, value: number, ...labels: readonly string[]) => void;

/**
 * Records metrics. Get a counter or histogram once and keep it, so that recording costs only a few additions.
 * Report values that derive from existing state with `onScrape`, which costs nothing between scrapes.
 */
export interface Meter {
  counter(metric: Metric, ...labels: readonly string[]): Counter;
  histogram(metric: Metric, ...labels: readonly string[]): Histogram;
  /** Registers a callback that reports current values at each scrape. */
  onScrape(collect: (sample: Sample) => void | Promise<void>): void;
  /** Returns all current values in Prometheus' text format. */
  scrape(): Promise<{ readonly contentType: string; readonly body: string }>;
  /**
   * Seconds since an arbitrary origin, for measuring durations. The no-op meter always returns 0, so no logic
   * may depend on it.
   */
  now(): number;
}

/** The recent load of the main thread. Both values are from 0 to 1. */
export interface ThreadLoad {
  /** The part of the time in which the event loop was not idle. */
  readonly utilization: number;
  /** The part of that in which the thread ran, rather than waited for a CPU that other processes use. */
  readonly cpuShare: number;
}

export interface Platform {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly network: Network;
  /** Accepts Kafka protocol connections over TCP. Omitted in simulations. */
  readonly kafkaNetwork?: Acceptor;
  readonly disk: Disk;
  /**
   * A variant of `disk` for the many small reads at startup, which may block this thread. Defaults to `disk`.
   */
  readonly startDisk?: Disk;
  /** The store for tiered storage. If omitted, the node has no remote tier. */
  readonly objectStore?: ObjectStore | undefined;
  /** Runs `Digests.pbkdf2` off the event loop. If omitted, passwords are hashed on the event loop. */
  readonly pbkdf2?: (...args: Parameters<Digests['pbkdf2']>) => Promise<Uint8Array>;
  /** Starts a worker thread for log compaction. If omitted, compaction runs on the main thread. */
  readonly startCompactionThread?: () => BackgroundThread;
  /** Starts a worker thread for `compression.type`. If omitted, batches are compressed on the main thread. */
  readonly startCompressionThread?: () => BackgroundThread;
  /** Cheap enough to call for every request. Omitted in simulations. */
  readonly threadLoad?: () => ThreadLoad;
  /** The file descriptor limit of the process, if known. */
  readonly openFilesMax?: number | undefined;
  /**
   * Locks a directory for this process, and rejects if another process holds the lock. A platform may omit it
   * if two processes can never share a data directory.
   */
  readonly lockDirectory?: (path: string) => Promise<unknown>;
  /** The buffer pool for records. The networks must use the same one. By default each node has its own. */
  readonly slabs?: Slabs;
  readonly logger: Logger;
  /** The metrics recorder. If omitted, no metrics are recorded. */
  readonly meter?: Meter;
  /** Logs an invariant violation or a fatal disk error, and exits immediately without a graceful shutdown. */
  crash(error: Error): never;
}

/** Calls `action` in a fresh copy of an async context, so that a change to the copy reaches no other call. */
export type Isolate = <T>(action: () => T) => T;

/**
 * What has happened to a browser page. A `hidden` page keeps running, but may be ended without another event. A page
 * that is `left` is unloaded or frozen right after the event, and has `returned` if it runs again.
 */
export type PageState = 'hidden' | 'left' | 'returned';
