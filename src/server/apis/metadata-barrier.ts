/**
 * Makes reads of partitions linearizable. A deposed leader keeps serving its own log until it learns of its successor,
 * which can take seconds. A node that has passed this barrier knows every earlier election, so the leader epoch in
 * its requests is one whose leader has all records that were acknowledged before (Raft thesis 6.4).
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Clock, Timers } from '../../platform/ports.ts';
import { atMost, sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';

/** Another attempt starts after this time, because a request can get lost. */
const ATTEMPT_MS = 1000;
/** A read index stays valid, so an attempt goes on beside later ones. A busy controller would otherwise fail them all. */
const READ_INDEX_MS_MAX = 10_000;
/** Bounds the attempts that wait on a node that receives responses, but no entries. */
const TARGETS_MAX = 64;
const RETRY_MS = 50;
/** Long enough for the election of a controller. */
const WAIT_MS_MAX = 2000;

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
  readonly deadlineMs: number;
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
    this.#next ??= groupUntil(this.#options.clock.monotonicMs() + WAIT_MS_MAX);
    const { passed } = this.#next;
    if (!this.#isRunning) void this.#run();
    return passed;
  }

  /** Like `pass`, for a caller that has a use for a late result. It first sends a request that it does not share. */
  passPatiently(): Promise<void> {
    return this.isPassed() ? Promise.resolve() : this.#attempt().catch(() => this.pass());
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
    const groups = new Set<Group>();
    this.#isRunning = true;
    while (this.#next || groups.size > 0) {
      if (this.#next) groups.add(this.#next);
      this.#next = undefined;
      const covered = [...groups];
      const attempt = this.#attempt().then(
        () => {
          for (const group of covered) if (groups.delete(group)) group.resolve();
        },
        () => {},
      );
      await (isController() ? attempt : atMost(timers, ATTEMPT_MS, attempt));
      if (groups.size === 0) continue;
      // After a stall of this process, timers fire before pending I/O, so the response may arrive in this delay.
      await sleep(timers, RETRY_MS);
      for (const group of groups) {
        if (clock.monotonicMs() < group.deadlineMs) continue;
        groups.delete(group);
        group.reject(unconfirmed());
      }
    }
    this.#isRunning = false;
  }

  async #attempt(): Promise<void> {
    const index = await this.#options.readIndex(READ_INDEX_MS_MAX);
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

function groupUntil(deadlineMs: number): Group {
  let settle!: Pick<Group, 'resolve' | 'reject'>;
  const passed = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { deadlineMs, passed, ...settle };
}
