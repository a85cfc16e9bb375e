import type { Logger, Platform, Timer } from '../../src/core/platform/ports.ts';
import { Slabs } from '../../src/core/platform/slabs.ts';
import { SimDisk } from './disk.ts';
import { type Incarnation, type Machine, SimCrash, type SimEvent } from './event.ts';
import type { SimNetwork } from './network.ts';
import type { SimLogLine, Timeline } from './timeline.ts';

/**
 * A simulated machine with a persistent disk, its own clock and at most one process. `platform` belongs to
 * the running process. After a crash, `restart()` returns the platform of the next process.
 */
export class SimNode implements Machine {
  readonly name: string;
  readonly disk: SimDisk;
  /** The offset of this machine's wall clock. Change it to simulate a clock jump. */
  wallOffsetMs = 0;
  readonly crashes: Error[] = [];
  /** Called after a process crash or power loss. */
  onCrash: ((kind: 'process' | 'power') => void) | undefined;
  /** The speed of its clocks, set with `drift`. */
  #clockRate = 1;
  #clockSetAtMs = 0;
  #clockMs = 0;
  readonly #timeline: Timeline;
  readonly #network: SimNetwork;
  readonly #held: SimEvent[] = [];
  #incarnation: Incarnation;
  #platform: Platform;
  #paused = false;
  #powered = true;

  constructor(timeline: Timeline, network: SimNetwork, name: string) {
    this.#timeline = timeline;
    this.#network = network;
    this.name = name;
    this.disk = new SimDisk(timeline, name);
    this.#incarnation = { node: this, number: 1, alive: true };
    this.#platform = this.#buildPlatform(this.#incarnation);
  }

  get running(): boolean {
    return this.#incarnation.alive;
  }

  get powered(): boolean {
    return this.#powered;
  }

  get paused(): boolean {
    return this.#paused;
  }

  get incarnation(): Incarnation {
    return this.#incarnation;
  }

  get platform(): Platform {
    if (!this.running) throw new Error(`node ${this.name} is down: restart() it first`);
    return this.#platform;
  }

  wallMs(): number {
    return Math.floor(this.#timeline.startWallMs + this.#monotonicMs() + this.wallOffsetMs);
  }

  /** Makes this machine's clocks run at `rate` times the speed of virtual time. */
  drift(rate: number): void {
    this.#clockMs = this.#monotonicMs();
    this.#clockSetAtMs = this.#timeline.nowMs;
    this.#clockRate = rate;
  }

  /** Kills the process (SIGKILL): the page cache survives, peers see resets. */
  processCrash(): void {
    this.#die('process');
  }

  /** Powers the machine off. A random part of the unsynced data is lost, and peers are not notified. */
  powerLoss(): void {
    this.#die('power');
  }

  /** Starts the next process on this machine. */
  restart(): Platform {
    if (this.running) throw new Error(`node ${this.name} is running`);
    this.#powered = true;
    this.#incarnation = { node: this, number: this.#incarnation.number + 1, alive: true };
    this.#platform = this.#buildPlatform(this.#incarnation);
    this.#timeline.trace.add(`restart ${this.name}`);
    this.#network.nodeStarted(this);
    return this.#platform;
  }

  /** Pauses the process (SIGSTOP). Its clocks keep running, and its events are deferred until `resume`. */
  pause(): void {
    this.#paused = true;
    this.#network.nodePaused(this);
  }

  resume(): void {
    this.#paused = false;
    this.#network.nodePaused(this);
    for (const held of this.#held.splice(0)) {
      const again = this.#timeline.schedule(
        0,
        held.label,
        () => {
          if (!held.cancelled) held.run();
        },
        held.owner,
        held.detail,
      );
      if (held.cancelled) this.#timeline.cancel(again);
    }
  }

  hold(event: SimEvent): void {
    this.#held.push(event);
  }

  #monotonicMs(): number {
    return this.#clockMs + (this.#timeline.nowMs - this.#clockSetAtMs) * this.#clockRate;
  }

  #die(kind: 'process' | 'power'): void {
    if (!this.running && (kind === 'process' || !this.#powered)) return;
    const wasRunning = this.running;
    this.#incarnation.alive = false;
    this.#paused = false;
    this.#held.length = 0;
    this.#powered &&= kind === 'process';
    this.#timeline.trace.add(`${kind} crash ${this.name}`);
    if (wasRunning) this.disk.processCrash();
    if (kind === 'power') this.disk.powerLoss();
    this.#network.nodeStopped(this, kind);
    this.onCrash?.(kind);
  }

  #buildPlatform(owner: Incarnation): Platform {
    const timeline = this.#timeline;
    const logger = this.#buildLogger({}, owner);
    const random = timeline.random.fork(`random/${this.name}/${owner.number}`);
    const schedule = (delayMs: number, label: string, fn: () => void): Timer => ({
      timer: owner.alive ? timeline.schedule(delayMs, label, fn, owner) : undefined,
    });
    owner.slabs ??= new Slabs({ poisonsReleased: true });
    const time: Pick<Platform, 'clock' | 'timers'> = {
      clock: {
        wallMs: () => this.wallMs(),
        monotonicMs: () => this.#monotonicMs(),
      },
      timers: {
        // Wait at least 1 ms, as Node.js does, so that rounding just before a deadline cannot cause a busy
        // loop.
        set: (delayMs, fn) => schedule(Math.max(1, delayMs) / this.#clockRate, 'timer', fn),
        clear: ({ timer }) => {
          if (timer !== undefined) timeline.cancel(timer as SimEvent);
        },
        soon: (fn) => {
          schedule(0, 'soon', fn);
        },
      },
    };
    return {
      ...time,
      random: { float: () => random.float(), bytes: (length) => random.bytes(length) },
      network: this.#network.portFor(owner, { ...time, logger }),
      disk: this.disk.portFor(owner),
      slabs: owner.slabs,
      logger,
      crash: (error) => {
        if (owner.alive) {
          this.crashes.push(error);
          this.#addLogLine(owner, 'fatal', { err: error }, 'The node crashes on a broken invariant');
          this.processCrash();
        }
        throw new SimCrash(`node ${this.name} crashed: ${error.message}`, { cause: error });
      },
    };
  }

  #buildLogger(bound: object, owner: Incarnation): Logger {
    const write = (level: SimLogLine['level']) => (fields: object, message: string) =>
      this.#addLogLine(owner, level, { ...bound, ...fields }, message);
    return {
      debug: write('debug'),
      info: write('info'),
      warn: write('warn'),
      error: write('error'),
      child: (fields) => this.#buildLogger({ ...bound, ...fields }, owner),
    };
  }

  #addLogLine(owner: Incarnation, level: SimLogLine['level'], fields: object, message: string): void {
    if (owner.alive)
      this.#timeline.addLogLine({ atMs: this.#timeline.nowMs, node: this.name, level, fields, message });
  }
}
