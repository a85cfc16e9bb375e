import { asError } from '../platform/as-error.ts';
import { backgroundPbkdf2 } from '../platform/crypto/digests.ts';
import { nodeRandom } from '../platform/crypto/random.ts';
import type {
  Acceptor,
  Connection,
  ConnectionHandlers,
  Disk,
  Listener,
  Logger,
  Meter,
  Platform,
} from '../platform/ports.ts';
import { nodeClock } from '../platform/time/clock.ts';
import type { NodeConfig } from '../server/config.ts';
import { createNetworks } from '../server/networks.ts';
import { LifeDisk } from './life-disk.ts';
import { type HeldPort, NodeSockets } from './node-sockets.ts';
import { TrackedTimers } from './tracked-timers.ts';

/** Thrown by `Platform.crash` to unwind the stack of the crashed node. */
class NodeCrash extends Error {
  override readonly name = 'NodeCrash';
}

const IGNORED: ConnectionHandlers = { onMessage: () => {}, onClose: () => {} };

export interface LifeOptions {
  readonly config: NodeConfig;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly meter: Meter;
  /** Called when the node crashes after a disk failure or a violated invariant. */
  onCrash(error: Error): void;
}

/**
 * Emulates an operating system process for one run of a node. All timer, socket and disk callbacks pass
 * through it, so the node can be paused transparently or killed at any point without leaking resources.
 */
export class Life {
  readonly platform: Platform;
  readonly #logger: Logger;
  readonly #onCrash: (error: Error) => void;
  readonly #disk: LifeDisk;
  readonly #sockets = new NodeSockets();
  readonly #timers = new TrackedTimers((fn) => this.#enter(fn));
  readonly #listeners = new Set<Promise<Listener>>();
  #state: 'running' | 'paused' | 'over' = 'running';
  /** The callbacks that came due while the node was paused, in order. */
  #missed: (() => void)[] = [];
  #takingPorts: Promise<void> = Promise.resolve();
  #ending: Promise<void> | undefined;
  #announceOver: () => void = () => {};
  /** Resolves when the node has stopped, crashed or been killed. */
  readonly over = new Promise<void>((resolve) => {
    this.#announceOver = resolve;
  });

  constructor({ config, disk, logger, meter, onCrash }: LifeOptions) {
    this.#logger = logger;
    this.#onCrash = onCrash;
    this.#disk = new LifeDisk(disk, (fn) => this.#enter(fn));
    this.platform = this.#createPlatform(config, meter);
  }

  /** Takes over the ports that the node will listen on. */
  takePorts(held: Promise<readonly HeldPort[]>): Promise<void> {
    this.#takingPorts = held.then((ports) => this.#sockets.take(ports));
    return this.#takingPorts;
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
    this.#state = 'over';
    this.#missed = [];
    this.#timers.end();
    this.#sockets.destroy();
    this.#announceOver();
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
    if (this.#state === 'over') return;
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

  #createPlatform(config: NodeConfig, meter: Meter): Platform {
    const timers = this.#timers;
    const { network, kafkaNetwork } = createNetworks(config, {
      logger: this.#logger,
      meter,
      sockets: this.#sockets,
      timers,
    });
    return {
      clock: nodeClock,
      random: nodeRandom,
      pbkdf2: backgroundPbkdf2,
      timers,
      disk: this.#disk,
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
        if (this.#state === 'over') return new Promise(() => {});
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
    return this.#state === 'over' ? IGNORED : this.#entering(onConnection(connection));
  }

  #entering(handlers: ConnectionHandlers): ConnectionHandlers {
    return {
      onOpen: () => this.#enter(() => handlers.onOpen?.()),
      onMessage: (parts) => this.#enter(() => handlers.onMessage(parts)),
      onOversized: (parts, reason) => this.#enter(() => handlers.onOversized?.(parts, reason)),
      onDrain: () => this.#enter(() => handlers.onDrain?.()),
      onClose: (reason) => this.#enter(() => handlers.onClose(reason)),
    };
  }

  #crash(error: Error): never {
    if (this.#state !== 'over') {
      this.#logger.error({ err: error }, 'The node is exiting after a fatal error');
      this.#onCrash(asError(error));
      void this.end();
    }
    throw new NodeCrash(`the node crashed: ${error.message}`, { cause: error });
  }
}
