import { type Incarnation, SimCrash, type SimEvent } from './event.ts';
import { EventQueue } from './event-queue.ts';
import { Prng } from './prng.ts';
import { RealWorldGuard } from './real-world.ts';
import { Trace } from './trace.ts';

export interface TimelineOptions {
  readonly seed: number | string;
  /** Separate seeds for the disks and the network. By default they are derived from `seed`. */
  readonly diskSeed?: number;
  readonly networkSeed?: number;
  /** The wall clock at the start; the same for all nodes until their offsets are set. */
  readonly startWallMs?: number;
  /** The number of trace lines to keep for reading (0: only the hash). */
  readonly traceLinesMax?: number;
  /** The number of lines of the nodes' logs to keep. */
  readonly logLinesMax?: number;
  /** Fails on real I/O and real timers. Requires a process in which nothing else runs, not even a test runner. */
  readonly isIsolated?: boolean;
}

export interface SimLogLine {
  readonly atMs: number;
  readonly node: string;
  readonly level: 'debug' | 'info' | 'warn' | 'error' | 'fatal';
  readonly fields: object;
  readonly message: string;
}

/** More events than this at one virtual instant indicate a busy loop, which would hang a real node. */
const EVENTS_AT_ONE_MOMENT_MAX = 50_000;

/** The simulator's event loop. It owns virtual time and runs events one at a time. */
export class Timeline {
  readonly seed: string;
  readonly random: Prng;
  readonly diskRandom: Prng;
  readonly networkRandom: Prng;
  readonly startWallMs: number;
  readonly trace: Trace;
  /**
   * Hooks for invariant checks, called with the affected process after each event and its microtasks. An
   * exception fails the run.
   */
  readonly onAfterEvent: ((happenedTo: Incarnation | undefined) => void)[] = [];
  readonly log: SimLogLine[] = [];
  /** Called with each line of a node's log. */
  readonly onLogLine: ((line: SimLogLine) => void)[] = [];
  readonly #logLinesMax: number;
  readonly #queue = new EventQueue();
  readonly #guard: RealWorldGuard | undefined;
  #nowMs = 0;
  #nextEventId = 1;
  #eventsAtThisMoment = 0;
  /** True from the start of an event until its microtasks have run. */
  #isHappening = false;
  /** The process that owns the current event. */
  #running: Incarnation | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(options: TimelineOptions) {
    this.seed = String(options.seed);
    const { diskSeed, networkSeed } = options;
    this.random = new Prng(this.seed);
    this.diskRandom = diskSeed === undefined ? this.random.fork('disk') : new Prng(`${diskSeed}`);
    this.networkRandom = networkSeed === undefined ? this.random.fork('network') : new Prng(`${networkSeed}`);
    this.startWallMs = options.startWallMs ?? Date.UTC(2026, 0, 1);
    this.trace = new Trace(options.traceLinesMax ?? 0);
    this.#logLinesMax = options.logLinesMax ?? 2000;
    if (options.isIsolated) this.#guard = new RealWorldGuard(() => `${this.#nextEventId} ${this.traceHash}`);
  }

  /** Virtual milliseconds since the start of the simulation. */
  get nowMs(): number {
    return this.#nowMs;
  }

  get traceHash(): string {
    return this.trace.hash;
  }

  /** Schedules an event. It is dropped if `owner` has exited, and deferred while `owner` is paused. */
  schedule(delayMs: number, label: string, run: () => void, owner?: Incarnation, detail = ''): SimEvent {
    if (!(delayMs >= 0)) throw new Error(`delay ${delayMs} of event ${label} is not a duration`);
    const event: SimEvent = {
      id: this.#nextEventId,
      label,
      detail,
      atMs: this.#nowMs + delayMs,
      owner,
      run,
      cancelled: false,
      index: -1,
    };
    this.#nextEventId += 1;
    this.#queue.push(event);
    return event;
  }

  cancel(event: SimEvent): void {
    event.cancelled = true;
    this.#queue.remove(event);
  }

  /** Runs the next event and its microtasks. Returns false if the queue was empty. */
  async step(): Promise<boolean> {
    let stepsLeft = 1;
    let isEmpty = false;
    await this.#takeTurns(() => {
      if (stepsLeft === 0) return false;
      stepsLeft -= 1;
      const event = this.#queue.pop();
      isEmpty = event === undefined;
      if (event !== undefined) this.#begin(event);
      return true;
    });
    return !isEmpty;
  }

  /** Runs every event up to and including `untilMs` of virtual time, and leaves the clock there. */
  async run(untilMs: number): Promise<void> {
    await this.runUntil(() => false, untilMs - this.#nowMs);
    this.#nowMs = Math.max(this.#nowMs, untilMs);
  }

  /** Runs until `condition` is true. Returns false if `timeoutMs` of virtual time passes first. */
  async runUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const deadlineMs = this.#nowMs + timeoutMs;
    let isMet = false;
    await this.#takeTurns(() => {
      isMet = condition();
      return !isMet && this.#beginNext(deadlineMs);
    });
    if (isMet) return true;
    this.#nowMs = Math.max(this.#nowMs, deadlineMs);
    return condition();
  }

  /** Runs until a promise settles and returns its value (or throws its error, or a timeout). */
  async settle<T>(result: Promise<T> | T, timeoutMs = 60_000): Promise<T> {
    let settled: (() => T) | undefined;
    Promise.resolve(result).then(
      (value) => {
        settled = () => value;
      },
      (error: unknown) => {
        settled = () => {
          throw error;
        };
      },
    );
    await this.runUntil(() => settled !== undefined, timeoutMs);
    if (settled === undefined) throw new Error(`a promise did not settle within ${timeoutMs} virtual ms`);
    return settled();
  }

  /** Records a node's log line in the trace and in `log`, which keeps only the most recent lines. */
  addLogLine(line: SimLogLine): void {
    this.trace.add(line.message, this.#nowMs);
    this.trace.add(line.level);
    this.trace.add(line.node);
    if (this.log.length >= this.#logLinesMax * 2) this.log.splice(0, this.#logLinesMax);
    this.log.push(line);
    for (const watch of this.onLogLine) watch(line);
  }

  /** Calls `turn` until it returns false. Each call may start an event, which completes before the next call. */
  async #takeTurns(turn: () => boolean): Promise<void> {
    const restore = this.#watchRejections();
    try {
      await takeTurns(() => {
        this.#end();
        return turn();
      }, this.#guard);
    } finally {
      restore();
    }
  }

  /** Starts the next runnable event. Returns false if none is due by the deadline. */
  #beginNext(deadlineMs: number): boolean {
    for (;;) {
      const next = this.#queue.peek();
      if (next === undefined || next.atMs > deadlineMs) return false;
      this.#queue.pop();
      if (this.#begin(next)) return true;
    }
  }

  /** Runs an event. Returns false if it was dropped or deferred. */
  #begin(event: SimEvent): boolean {
    const owner = event.owner;
    if (event.cancelled || (owner !== undefined && !owner.alive)) return false;
    if (owner?.node.paused === true) {
      owner.node.hold(event);
      return false;
    }
    this.#advance(event.atMs);
    this.trace.event(event);
    this.#running = owner;
    this.#isHappening = true;
    try {
      event.run();
    } catch (error) {
      this.#fail(error);
    }
    return true;
  }

  /** Completes an event after its microtasks have run: rethrows its error or calls the hooks. */
  #end(): void {
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure.error;
    if (!this.#isHappening) return;
    this.#isHappening = false;
    const happenedTo = this.#running;
    this.#running = undefined;
    for (const check of this.onAfterEvent) check(happenedTo);
  }

  #advance(atMs: number): void {
    if (atMs > this.#nowMs) {
      this.#nowMs = atMs;
      this.#eventsAtThisMoment = 0;
    }
    this.#eventsAtThisMoment += 1;
    if (this.#eventsAtThisMoment > EVENTS_AT_ONE_MOMENT_MAX) {
      throw new Error(`busy loop: ${EVENTS_AT_ONE_MOMENT_MAX} events at ${atMs} ms (seed ${this.seed})`);
    }
  }

  /** An uncaught error would crash a real process, so it fails the run unless the node is already dead. */
  #fail(error: unknown): void {
    if (error instanceof SimCrash || this.#running?.alive === false) return;
    this.#failure ??= { error };
  }

  #watchRejections(): () => void {
    const others = process.listeners('unhandledRejection');
    const watch = (error: unknown) => this.#fail(error);
    process.removeAllListeners('unhandledRejection');
    process.on('unhandledRejection', watch);
    return () => {
      process.off('unhandledRejection', watch);
      for (const other of others) process.on('unhandledRejection', other);
    };
  }
}

/** Bounds on the number of immediates queued at once. Batches start small because most waits are short. */
const ROUND_MIN = 4;
const ROUND_MAX = 256;

/**
 * Calls `turn` until it returns false or throws. Between calls, all microtasks run and unhandled rejections
 * are reported.
 *
 * Awaiting one `setImmediate` per call costs a full event loop iteration (1.5 µs). Node.js also drains
 * microtasks between the immediates of one iteration, so queueing them in batches costs a tenth of that.
 */
function takeTurns(turn: () => boolean, guard: RealWorldGuard | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    let isOver = false;
    const take = () => {
      if (isOver) return;
      try {
        guard?.onResume();
        if (turn()) return;
        resolve();
      } catch (error) {
        reject(error);
      }
      isOver = true;
    };
    const round = (turns: number) => {
      for (let count = 0; count < turns; count += 1) setImmediate(take);
      setImmediate(() => {
        guard?.onYield();
        if (!isOver) round(Math.min(2 * turns, ROUND_MAX));
      });
    };
    round(ROUND_MIN);
  });
}
