import { asError } from '../core/platform/as-error.ts';
import { backgroundPbkdf2 } from '../core/platform/crypto/digests.ts';
import { nodeRandom } from '../core/platform/crypto/random.ts';
import type {
  Acceptor,
  Connection,
  ConnectionHandlers,
  Disk,
  DiskFile,
  DiskSpace,
  Listener,
  Logger,
  Meter,
  OpenOptions,
  Platform,
  TimeAdvance,
} from '../core/platform/ports.ts';
import { threadLoadMeter } from '../core/platform/process/thread-load.ts';
import { Slabs } from '../core/platform/slabs.ts';
import type { NodeConfig } from '../core/server/config/config.ts';
import { createNetworks } from '../core/server/listeners/networks.ts';
import type { ObjectStore } from '../core/storage/object-store/object-store.ts';
import { type HeldPort, NodeSockets } from './node-sockets.ts';
import { processObjectStore } from './process-object-store.ts';
import { processClock } from './test-clock.ts';
import { TrackedTimers } from './tracked-timers.ts';

/** Thrown by `Platform.crash` to unwind the stack of the crashed node. */
class NodeCrash extends Error {
  override readonly name = 'NodeCrash';
}

const IGNORED: ConnectionHandlers = { onMessage: () => {}, onClose: () => {} };

export interface VirtualProcessOptions {
  readonly config: NodeConfig;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly advance: TimeAdvance;
  /** Called when the node crashes after a disk failure or a violated invariant. */
  onCrash(error: Error): void;
}

/**
 * Emulates an operating system process for one run of a node. All timer, socket and disk callbacks pass
 * through it, so the node can be paused transparently or killed at any point without leaking resources.
 */
export class VirtualProcess {
  readonly platform: Platform;
  readonly #logger: Logger;
  readonly #onCrash: (error: Error) => void;
  readonly #disk: ProcessDisk;
  readonly #sockets = new NodeSockets();
  readonly #timers = new TrackedTimers((fn) => this.#enter(fn));
  readonly #listeners = new Set<Promise<Listener>>();
  #state: 'running' | 'paused' | 'exited' = 'running';
  /** The callbacks that came due while the node was paused, in order. */
  #missed: (() => void)[] = [];
  #takingPorts: Promise<void> = Promise.resolve();
  #ending: Promise<void> | undefined;
  #resolveExited: () => void = () => {};
  /** Resolves when the node has stopped, crashed or been killed. */
  readonly exited = new Promise<void>((resolve) => {
    this.#resolveExited = resolve;
  });

  constructor({ config, disk, logger, meter, advance, onCrash }: VirtualProcessOptions) {
    this.#logger = logger;
    this.#onCrash = onCrash;
    this.#disk = new ProcessDisk(disk, (fn) => this.#enter(fn));
    this.platform = this.#createPlatform(config, meter, advance);
  }

  /** Takes over the ports that the node will listen on. */
  takePorts(held: Promise<readonly HeldPort[]>): Promise<void> {
    this.#takingPorts = held.then((ports) => this.#sockets.take(ports));
    return this.#takingPorts;
  }

  /** Takes over the node's object store, and returns the port that the node must use. */
  takeObjectStore(store: ObjectStore): ObjectStore {
    void this.exited.then(() => store.close());
    return processObjectStore(store, (fn) => this.#enter(fn));
  }

  /** Emulates SIGSTOP: none of the node's callbacks run, and its sockets stay open. */
  pause(): void {
    if (this.#state !== 'running') return;
    this.#state = 'paused';
    this.#sockets.freeze();
  }

  /** Emulates SIGCONT: runs the callbacks that were deferred during the pause. */
  resume(): void {
    if (this.#state !== 'paused') return;
    this.#state = 'running';
    const missed = this.#missed;
    this.#missed = [];
    for (const fn of missed) this.#enter(fn);
    this.#sockets.thaw();
  }

  /** Emulates SIGKILL. Resolves once all of the node's sockets, timers and files are closed. */
  end(): Promise<void> {
    this.#ending ??= this.#end();
    return this.#ending;
  }

  async #end(): Promise<void> {
    this.#state = 'exited';
    this.#missed = [];
    this.#timers.end();
    this.#sockets.destroy();
    this.#resolveExited();
    await this.#takingPorts.catch(() => {});
    const listeners = await Promise.allSettled(this.#listeners);
    await Promise.all(listeners.map((each) => each.status === 'fulfilled' && each.value.close()));
    await this.#disk.end();
  }

  /**
   * Runs a callback of the node. The callback is deferred if the node is paused, and dropped if it has
   * exited.
   */
  #enter(fn: () => void): void {
    if (this.#state === 'exited') return;
    if (this.#state === 'paused') {
      this.#missed.push(fn);
      return;
    }
    try {
      fn();
    } catch (error) {
      if (!(error instanceof NodeCrash)) throw error;
    }
  }

  #createPlatform(config: NodeConfig, meter: Meter, advance: TimeAdvance): Platform {
    const timers = this.#timers;
    // Poisoning makes every test with such a cluster detect memory that is used after its release.
    const slabs = new Slabs({ poisonsReleased: true });
    const { network, kafkaNetwork } = createNetworks(config, {
      slabs,
      logger: this.#logger,
      meter,
      sockets: this.#sockets,
      timers,
    });
    return {
      clock: processClock(advance, (fn) => this.#enter(fn), this.exited),
      random: nodeRandom,
      threadLoad: threadLoadMeter(),
      pbkdf2: backgroundPbkdf2,
      timers,
      disk: this.#disk,
      slabs,
      logger: this.#logger,
      meter,
      network: {
        connect: (url, options, handlers) => network.connect(url, options, this.#entering(handlers)),
        ...this.#accepting(network),
      },
      kafkaNetwork: this.#accepting(kafkaNetwork),
      crash: (error) => this.#crash(error),
    };
  }

  #accepting(acceptor: Acceptor): Acceptor {
    return {
      listen: (options) => {
        if (this.#state === 'exited') return new Promise(() => {});
        const listener = acceptor.listen({
          ...options,
          onConnection: (connection) => this.#accept(connection, options.onConnection),
        });
        this.#listeners.add(listener);
        return listener;
      },
    };
  }

  #accept(
    connection: Connection,
    onConnection: (connection: Connection) => ConnectionHandlers,
  ): ConnectionHandlers {
    return this.#state === 'exited' ? IGNORED : this.#entering(onConnection(connection));
  }

  #entering(handlers: ConnectionHandlers): ConnectionHandlers {
    return {
      onOpen: () => this.#enter(() => handlers.onOpen?.()),
      onMessage: (parts) => this.#enter(() => handlers.onMessage(parts)),
      onOversized: (parts, reason) => this.#enter(() => handlers.onOversized?.(parts, reason)),
      onDrain: () => this.#enter(() => handlers.onDrain?.()),
      ...(handlers.onHangUp && { onHangUp: () => this.#enter(() => handlers.onHangUp?.()) }),
      onClose: (reason) => this.#enter(() => handlers.onClose(reason)),
    };
  }

  #crash(error: Error): never {
    if (this.#state !== 'exited') {
      this.#logger.error({ err: error }, 'The node is exiting after a fatal error');
      this.#onCrash(asError(error));
      void this.end();
    }
    throw new NodeCrash(`the node crashed: ${error.message}`, { cause: error });
  }
}

/**
 * The disk of one `VirtualProcess`. When the node is killed, in-flight operations complete, as they would in
 * the kernel, but the node never sees their results. All its files are then closed.
 */
class ProcessDisk implements Disk {
  readonly #disk: Disk;
  readonly #enter: (fn: () => void) => void;
  readonly #open = new Set<DiskFile>();
  readonly #inFlight = new Set<Promise<unknown>>();
  #isClosed = false;

  /** `enter` runs a completion callback, deferring it while the node is paused. */
  constructor(disk: Disk, enter: (fn: () => void) => void) {
    this.#disk = disk;
    this.#enter = enter;
  }

  /** Stops accepting operations. Resolves once in-flight operations have completed and all files are closed. */
  async end(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#inFlight);
    await Promise.all([...this.#open].map((file) => file.close()));
    this.#open.clear();
  }

  open(path: string, options?: OpenOptions): Promise<DiskFile> {
    return this.#run(async () => {
      const file = await this.#disk.open(path, options);
      this.#open.add(file);
      return this.#wrap(file);
    });
  }

  mkdir(path: string): Promise<void> {
    return this.#run(() => this.#disk.mkdir(path));
  }

  readDir(path: string): Promise<string[]> {
    return this.#run(() => this.#disk.readDir(path));
  }

  exists(path: string): Promise<boolean> {
    return this.#run(() => this.#disk.exists(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run(() => this.#disk.rename(from, to));
  }

  remove(path: string): Promise<void> {
    return this.#run(() => this.#disk.remove(path));
  }

  syncDir(path: string): Promise<void> {
    return this.#run(() => this.#disk.syncDir(path));
  }

  space(path: string): Promise<DiskSpace> {
    return this.#run(() => this.#disk.space(path));
  }

  bootId(): Promise<string> {
    return this.#run(() => this.#disk.bootId());
  }

  #wrap(file: DiskFile): DiskFile {
    return {
      read: (position, length, into) => this.#run(() => file.read(position, length, into)),
      readBlocking: (position, into) => file.readBlocking?.(position, into) ?? 0,
      write: (position, parts) => this.#run(() => file.write(position, parts)),
      writeDurably: (position, parts, way) => this.#run(() => file.writeDurably(position, parts, way)),
      sync: () => this.#run(() => file.sync()),
      truncate: (length) => this.#run(() => file.truncate(length)),
      size: () => this.#run(() => file.size()),
      close: () =>
        this.#run(() => {
          this.#open.delete(file);
          return file.close();
        }),
    };
  }

  #run<T>(operation: () => Promise<T>): Promise<T> {
    // A killed node must not run any more code. Return a promise that never settles, because a rejection
    // would run the node's error handlers.
    if (this.#isClosed) return new Promise(() => {});
    const done = operation();
    this.#inFlight.add(done);
    return new Promise<T>((resolve, reject) => {
      done.then(
        (result) => {
          this.#inFlight.delete(done);
          this.#enter(() => resolve(result));
        },
        (error) => {
          this.#inFlight.delete(done);
          this.#enter(() => reject(error));
        },
      );
    });
  }
}
