/**
 * Makes reads of partitions linearizable. A deposed leader keeps serving its own log until it learns of its successor,
 * which can take seconds. A node that has passed this barrier knows every earlier election, so the leader epoch in
 * its requests is one whose leader has all records that were acknowledged before (Raft thesis 6.4).
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Clock, Timers } from '../../platform/ports.ts';
import { Pause } from '../../platform/time/pause.ts';
import { sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';

/** The timeout for getting the read index, and separately for applying the metadata log up to it. */
const ATTEMPT_MS = 1000;
const RETRY_MS = 50;
/** Long enough for the election of a controller. */
const WAIT_MS_MAX = 2000;

export interface MetadataBarrierOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  image(): MetadataImage;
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

export class MetadataBarrier {
  readonly #options: MetadataBarrierOptions;
  readonly #applying: Pause;
  /** An attempt in flight may have read its index before these callers arrived, so they wait for the next. */
  #next: Group | undefined;
  #targetIndex = 0;
  #isRunning = false;

  constructor(options: MetadataBarrierOptions) {
    this.#options = options;
    this.#applying = new Pause(options);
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

  /** True if this node is known to have applied all committed metadata, without asking another node. */
  isPassed(): boolean {
    const index = this.#options.localReadIndex();
    return index !== undefined && this.#options.image().index >= index;
  }

  onApplied(image: MetadataImage): void {
    if (image.index >= this.#targetIndex) this.#applying.end();
  }

  async #run(): Promise<void> {
    const { clock, timers } = this.#options;
    const groups = new Set<Group>();
    this.#isRunning = true;
    while (this.#next || groups.size > 0) {
      if (this.#next) groups.add(this.#next);
      this.#next = undefined;
      const isCurrent = await this.#attempt();
      for (const group of groups) {
        if (isCurrent) group.resolve();
        else if (clock.monotonicMs() < group.deadlineMs) continue;
        else
          group.reject(
            new KafkaError(
              'BROKER_NOT_AVAILABLE',
              'this node cannot confirm its metadata with the controller; use another node',
            ),
          );
        groups.delete(group);
      }
      if (!isCurrent) await sleep(timers, RETRY_MS);
    }
    this.#isRunning = false;
  }

  async #attempt(): Promise<boolean> {
    const { image, readIndex } = this.#options;
    const index = await readIndex(ATTEMPT_MS).catch(() => undefined);
    if (index === undefined) return false;
    this.#targetIndex = index;
    if (image().index < index) this.#applying.extend(ATTEMPT_MS);
    await this.#applying.over;
    return image().index >= index;
  }
}

function groupUntil(deadlineMs: number): Group {
  let settle!: Pick<Group, 'resolve' | 'reject'>;
  const passed = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { deadlineMs, passed, ...settle };
}
