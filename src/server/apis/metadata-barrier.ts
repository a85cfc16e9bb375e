/**
 * Makes reads of partitions linearizable. A deposed leader keeps serving its own log until it learns of its successor,
 * which can take seconds. A node that has passed this barrier knows every earlier election, so the leader epoch in
 * its requests is one whose leader has all records that were acknowledged before (Raft thesis 6.4).
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Clock, Timers } from '../../platform/ports.ts';
import { atMost, sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';

/**
 * The next attempt starts after this time, because a request can get lost and later callers need their own. The earlier
 * attempt goes on, since a busy controller responds late and a read index does not expire.
 */
const ATTEMPT_MS = 250;
const RETRY_MS = 50;
/** Counted from a group's first attempt. Long enough for the election of a controller. */
const WAIT_MS_MAX = 2000;
/** Bounds the requests that a repeated `passPatiently` leaves in flight, beside the broker's heartbeats. */
const PATIENT_MS_MAX = 10_000;
/** Bounds the attempts that wait on a node that receives responses, but no entries. */
const TARGETS_MAX = 64;

export interface MetadataBarrierOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  image(): MetadataImage;
  /** True if `readIndex` runs on this node, where no request can get lost. */
  isController(): boolean;
  /** Asks the controller for a commit index that it has confirmed with the voters. */
  readIndex(timeoutMs: number): Promise<number>;
  /** The commit index if this node is the only voter and has committed an entry as leader, so that it needs no check. */
  localReadIndex(): number | undefined;
}

/** The callers that arrived during the same attempt. */
interface Group {
  readonly passed: Promise<void>;
  resolve(): void;
  reject(error: KafkaError): void;
}

/** An attempt that waits for this node to apply its read index. */
interface Target {
  readonly index: number;
  resolve(): void;
  reject(error: KafkaError): void;
}

export class MetadataBarrier {
  readonly #options: MetadataBarrierOptions;
  readonly #targets = new Set<Target>();
  /** An attempt in flight may have read its index before these callers arrived, so they wait for the next. */
  #next: Group | undefined;
  #isRunning = false;

  constructor(options: MetadataBarrierOptions) {
    this.#options = options;
  }

  /**
   * Resolves once this node has applied all metadata that was committed before the call.
   * @throws KafkaError BROKER_NOT_AVAILABLE
   */
  pass(): Promise<void> {
    if (this.isPassed()) return Promise.resolve();
    this.#next ??= createGroup();
    const { passed } = this.#next;
    if (!this.#isRunning) void this.#run();
    return passed;
  }

  /**
   * Like `pass`, but it first sends a request of its own, and waits up to 10 s for the response. It then waits for the
   * metadata until `TARGETS_MAX` later attempts displace it, which takes over 10 s.
   */
  passPatiently(): Promise<void> {
    return this.isPassed() ? Promise.resolve() : this.#attempt(PATIENT_MS_MAX).catch(() => this.pass());
  }

  /** True if this node is known to have applied all committed metadata, without asking another node. */
  isPassed(): boolean {
    const index = this.#options.localReadIndex();
    return index !== undefined && this.#options.image().index >= index;
  }

  onApplied(image: MetadataImage): void {
    for (const target of this.#targets) {
      if (image.index < target.index) continue;
      this.#targets.delete(target);
      target.resolve();
    }
  }

  async #run(): Promise<void> {
    const { clock, timers, isController } = this.#options;
    const deadlines = new Map<Group, number>();
    this.#isRunning = true;
    while (this.#next || deadlines.size > 0) {
      if (this.#next) deadlines.set(this.#next, clock.monotonicMs() + WAIT_MS_MAX);
      this.#next = undefined;
      const covered = [...deadlines.keys()];
      const attempt = this.#attempt(WAIT_MS_MAX).then(
        () => {
          for (const group of covered) if (deadlines.delete(group)) group.resolve();
        },
        () => {},
      );
      await atMost(timers, isController() ? WAIT_MS_MAX : ATTEMPT_MS, attempt);
      if (deadlines.size === 0) continue;
      // After a stall of this process, timers fire before pending I/O, so the response may arrive in this delay.
      await sleep(timers, RETRY_MS);
      for (const [group, deadlineMs] of deadlines) {
        if (clock.monotonicMs() < deadlineMs) continue;
        deadlines.delete(group);
        group.reject(unconfirmed());
      }
    }
    this.#isRunning = false;
  }

  async #attempt(timeoutMs: number): Promise<void> {
    const index = await this.#options.readIndex(timeoutMs);
    if (this.#options.image().index >= index) return;
    await new Promise<void>((resolve, reject) => {
      this.#targets.add({ index, resolve, reject });
      for (const oldest of this.#targets) {
        if (this.#targets.size <= TARGETS_MAX) break;
        this.#targets.delete(oldest);
        oldest.reject(unconfirmed());
      }
    });
  }
}

function unconfirmed(): KafkaError {
  return new KafkaError(
    'BROKER_NOT_AVAILABLE',
    'this node cannot confirm its metadata with the controller; use another node',
  );
}

function createGroup(): Group {
  let settle!: Pick<Group, 'resolve' | 'reject'>;
  const passed = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { passed, ...settle };
}
