/**
 * The ports: everything a node or a client asks of the world outside it. Each has a Node.js implementation in
 * this folder (or, for the network, in `transport/`) and a simulated twin in `chaos/sim/`. Except for the
 * programs on top (`cli/`, `testing/`), nothing else in `src/` reads a clock, sets a timer, draws a random
 * number, or opens a file or a socket.
 */

import type { Slabs } from './slabs.ts';

export interface Clock {
  /** Milliseconds since the Unix epoch. May jump; use it for record timestamps and logs alone. */
  wallMs(): number;
  /** Milliseconds since an arbitrary start. Never goes back; use it for every timeout and interval. */
  monotonicMs(): number;
}

/** An opaque handle of one pending timer. */
export type Timer = { readonly timer: unknown };

export interface Timers {
  /** Runs `fn` once, `delayMs` (>= 0) from now. */
  set(delayMs: number, fn: () => void): Timer;
  /** Cancels a timer; a timer that already fired is ignored. */
  clear(timer: Timer): void;
  /** Runs `fn` in a later turn of the event loop, after pending I/O had its chance (`setImmediate`). */
  soon(fn: () => void): void;
}

export interface Random {
  /** A float in [0, 1). */
  float(): number;
  /** `length` random bytes, fit for identifiers. */
  bytes(length: number): Uint8Array;
}

export type HashName = 'sha256' | 'sha512';

/** Cryptographic hashes. Browsers have `sha256` alone. */
export interface Digests {
  hash(hash: HashName, data: Uint8Array): Uint8Array;
  hmac(hash: HashName, key: Uint8Array, data: Uint8Array): Uint8Array;
  /** As many bytes as the hash has. */
  pbkdf2(hash: HashName, password: Uint8Array, salt: Uint8Array, iterations: number): Uint8Array;
}

/**
 * The reason why a connection ended. `code` is stable: `refused`, `timeout`, `closed`, `reset`, `protocol`,
 * `unreachable`, or `oversized`, if the other side was sent a larger message than it takes.
 */
export interface CloseReason {
  readonly code: 'refused' | 'timeout' | 'closed' | 'reset' | 'protocol' | 'unreachable' | 'oversized';
  readonly message: string;
  /** Set with `protocol` if this side received a message above its own `messageBytesMax`. */
  readonly isOverLimit?: boolean;
}

/** The facts that TLS tells of the other side of a connection. */
export interface ConnectionTls {
  /** The name in its certificate, if it showed one that an authority vouches for. */
  readonly subject: string | undefined;
}

/** A limit on the size of the messages that a connection receives. */
export interface MessageLimit {
  readonly bytesMax: number;
  /** A larger message may be read and discarded, in order to respond to it. Otherwise it ends the connection. */
  readonly mayDrain: boolean;
  /** Called for a message that announces a larger size. Returns the reason to give to its sender. */
  onExceeded(): string;
}

/**
 * One message-oriented, ordered, reliable connection (a WebSocket). A message is a list of parts; the
 * receiver may see other part boundaries than the sender wrote, so decode by lengths, never by part.
 */
export interface Connection {
  /** The address of the other side, for logs. */
  readonly remote: string;
  /** Undefined on a connection without TLS. */
  readonly tls?: ConnectionTls | undefined;
  /** The node that the caller asked for by its address; undefined if any will do. */
  readonly askedNodeId?: number | undefined;
  /** Bytes accepted by `send` that the kernel has not taken yet. */
  readonly bufferedBytes: number;
  /**
   * Queues one message. The parts are not copied: do not change them afterwards. A closed connection drops
   * it. `onSent` tells that the parts are no longer used; it may never be called.
   */
  send(parts: readonly Uint8Array[], onSent?: () => void): void;
  /** Stops (or resumes) delivering messages, so that the kernel pushes back on the sender. */
  setReading(reading: boolean): void;
  /** Rejects larger messages from now on, before they are buffered. Left out where nothing is buffered. */
  limitMessages?(limit: MessageLimit): void;
  close(reason?: string): void;
}

/**
 * Callbacks of one connection. `onClose` is called exactly once, also when connecting failed; nothing follows
 * it.
 */
export interface ConnectionHandlers {
  /** The dialed connection stands. Not called on the accepting side, where it stands from the start. */
  onOpen?(): void;
  onMessage(parts: Uint8Array[]): void;
  /** A request exceeded the `MessageLimit`. `parts` hold it without its records, so that it can be rejected. */
  onOversized?(parts: Uint8Array[], reason: string): void;
  /** `bufferedBytes` fell back to (almost) nothing after it had been above it. */
  onDrain?(): void;
  onClose(reason: CloseReason): void;
}

/** A plain HTTP request to a listener. */
export interface HttpRequest {
  readonly method: string;
  /** The path and the query, as they were sent. */
  readonly url: string;
  /** The address of the caller. */
  readonly remote: string;
  /** Nobody can listen on the way. */
  readonly isEncrypted: boolean;
  /** By name, in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Reads the body. Resolves with a status instead when it is larger than `bytesMax` (413), or when it does
   * not arrive whole in time (408). To be called once.
   */
  readBody(bytesMax: number): Promise<Uint8Array | 408 | 413>;
}

export interface HttpResponse {
  readonly status: number;
  readonly body: string | Uint8Array;
  /** Plain text unless set. */
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A socket that a listener has just accepted, before TLS, HTTP or any message. */
interface AcceptedSocket {
  /** The same as in the connection or the HTTP requests that follow. */
  readonly remote: string;
  destroy(): void;
  onClose(fn: () => void): void;
}

export interface ListenOptions {
  /** The name of the listener in the node's config; by default that of the one for nodes. */
  readonly name?: string;
  readonly host: string;
  /** 0 picks a free port; read it back from `Listener.port`. */
  readonly port: number;
  readonly messageBytesMax: number;
  readonly connectionsMax: number;
  /** The addresses (`host:port`) of the whole cluster: pages that came from one of them may connect. */
  pagesAt?(): Iterable<string>;
  /** Answers plain HTTP requests; without it, every path is 404. */
  onHttp?(request: HttpRequest): Promise<HttpResponse>;
  /** Called for every socket, on networks that have them. With it, limiting their number is up to the callee. */
  onSocket?(socket: AcceptedSocket): void;
  /** A connection was refused before it stood. */
  onRefused?(reason: 'connectionsMax' | 'origin'): void;
  /** A peer or client connected; returns the handlers of its connection. */
  onConnection(connection: Connection): ConnectionHandlers;
}

export interface Listener {
  readonly port: number;
  /** Stops accepting and closes every accepted connection. */
  close(): Promise<void>;
}

/** The client's part of a network: it opens connections (`ws://host:port`) and never accepts any. */
export interface Dialer {
  /**
   * Set if connections cannot find out by themselves that their peer vanished (in browsers). A client that
   * has waited for answers this long without any sign of life then asks for one.
   */
  readonly silenceMsMax?: number;
  connect(
    url: string,
    options: { readonly messageBytesMax: number; readonly connectTimeoutMs: number },
    handlers: ConnectionHandlers,
  ): Connection;
}

/** The server's part of a network: it accepts connections. */
export interface Acceptor {
  listen(options: ListenOptions): Promise<Listener>;
}

export interface Network extends Dialer, Acceptor {}

/** One open file. Concurrent reads are fine; writes and truncations of one file are the caller's to order. */
export interface DiskFile {
  /** Up to `length` bytes at `position`; shorter only at the end of the file. They may be put `into` so much memory. */
  read(position: number, length: number, into?: Uint8Array): Promise<Uint8Array>;
  /**
   * Writes all parts one after the other at `position` (short writes are completed). Not durable until
   * `sync`.
   */
  write(position: number, parts: readonly Uint8Array[]): Promise<void>;
  /**
   * Writes like `write`, and resolves once these bytes are durable. What was written before and not synced need not
   * be. After a failure, the state of these bytes is unknown, as after one of `sync`.
   *
   * A `direct` write goes past the page cache where the system can do that, and then leaves padding (`blocks.ts`). It must
   * append: only padding may lie behind `position`, and nothing else may change the file meanwhile.
   */
  writeDurably(position: number, parts: readonly Uint8Array[], way?: 'direct'): Promise<void>;
  /**
   * fdatasync. After a failure the state of the file is unknown: the caller must end the process, never
   * retry.
   */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  size(): Promise<number>;
  close(): Promise<void>;
}

/** The size of the volume that holds a folder, and the part of it that this process may still fill. */
export interface DiskSpace {
  readonly totalBytes: number;
  readonly usableBytes: number;
}

/** A file is always opened for reading and writing. */
export interface OpenOptions {
  /** Creates an empty file when there is none. */
  readonly create?: boolean;
  /** Most writes will be durable ones, which are then cheaper. */
  readonly durable?: boolean;
}

/** Paths are absolute or relative to the process, with `/`. Errors are `DiskError`. */
export interface Disk {
  open(path: string, options?: OpenOptions): Promise<DiskFile>;
  /** Creates the folder and its parents. */
  mkdir(path: string): Promise<void>;
  /** Names in a folder, sorted; a missing folder is a `DiskError` with code `ENOENT`. */
  readDir(path: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  rename(from: string, to: string): Promise<void>;
  /** Removes a file or a folder with all in it; a missing one is fine. Large files free their room little by little. */
  remove(path: string): Promise<void>;
  /** Makes created, renamed and removed entries of a folder durable. */
  syncDir(path: string): Promise<void>;
  space(path: string): Promise<DiskSpace>;
  /** Identifies this boot of the machine. While it stays the same, the page cache has lost nothing. */
  bootId(): Promise<string>;
}

/** Another thread of this process. It answers one question after the other. */
export interface BackgroundThread {
  /** Questions and answers are plain data. Rejects if the thread could not answer, or has ended. */
  ask(question: unknown): Promise<unknown>;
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

/** The structured log, shaped like pino's: an object of ids first, then one fixed sentence. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
  child(fields: object): Logger;
}

/** One metric, as the layer that records it declares it: the data behind the table in docs/metrics.md. */
export interface Metric {
  /** `odradek_..._<unit>`; counters end in `_total` (Prometheus' naming conventions). */
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** The meaning of the metric, in one line. */
  readonly help: string;
  /** When an operator should look closer. */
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

/** Reports one series at a scrape: a counter's total or a gauge's value, of these label values. */
export type Sample = (metric: Metric, value: number, ...labels: readonly string[]) => void;

/**
 * Counts what the shells do. Ask for a counter or histogram once and keep it: recording is then a few
 * additions. Values that can be read from state that exists anyway are read at each scrape, and cost nothing
 * between two of them.
 */
export interface Meter {
  counter(metric: Metric, ...labels: readonly string[]): Counter;
  histogram(metric: Metric, ...labels: readonly string[]): Histogram;
  /** Calls `collect` at each scrape, to report the values of that moment. */
  onScrape(collect: (sample: Sample) => void | Promise<void>): void;
  /** All values of this moment, in Prometheus' text format. */
  scrape(): Promise<{ readonly contentType: string; readonly body: string }>;
  /**
   * Seconds since an arbitrary start, for durations to observe. It is always 0 if nothing is measured, so
   * never decide by it.
   */
  now(): number;
}

export interface Platform {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly network: Network;
  /** Accepts Kafka's own clients, over TCP; left out where nobody needs it (simulations). */
  readonly kafkaNetwork?: Acceptor;
  readonly disk: Disk;
  /** The same disk for many small reads, while nobody waits for this thread; `disk` by default. */
  readonly startDisk?: Disk;
  /** Hashes a password like `Digests.pbkdf2`, on another thread; without it, that is done on this one. */
  readonly pbkdf2?: (...args: Parameters<Digests['pbkdf2']>) => Promise<Uint8Array>;
  /** Starts a thread that compacts logs; without it, that is done on this one. */
  readonly startCompactionThread?: () => BackgroundThread;
  /** So many files and connections may be open at a time; left out where the system does not tell. */
  readonly openFilesMax?: number | undefined;
  /** Keeps a folder for this process; rejects if another has it. Left out if nobody starts a node twice. */
  readonly lockDirectory?: (path: string) => Promise<void>;
  /** Memory for records on their way from the disk to a socket; a node has its own by default. */
  readonly slabs?: Slabs;
  readonly logger: Logger;
  /** If it is left out, nothing is measured. */
  readonly meter?: Meter;
  /** Reports a broken invariant or a disk that lies, and ends the process at once, not gracefully. */
  crash(error: Error): never;
}
