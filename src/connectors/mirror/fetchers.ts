/** Runs one fetch loop for each broker of the source, and hands the results to the partitions' copies. */

import { atMost, sleep } from '../../platform/time/retry.ts';
import { TokenBucket } from '../../platform/time/token-bucket.ts';
import type { CopyContext, PartitionCopy, TopicCopy } from './partition-copy.ts';
import { SCHEMAS_TOPIC } from './topics.ts';

/** A fetch starts small, and is then sized to take `FETCH_MS`. On a slow link, a larger one would time out. */
const FETCH_BYTES_MIN = 128 * 1024;
const FETCH_BYTES_MAX = 4 * 1024 * 1024;
const FETCH_MS = 4_000;
const FETCH_WAIT_MS = 250;
/** Small fetches are at least this far apart, so that a trickle of records does not cost a request each. */
const LINGER_MS = 20;
const LINGER_BYTES = 128 * 1024;
const IDLE_MS = 50;
/** A slow partition of the target delays the next fetch of the others by at most this long. */
const APPEND_WAIT_MS = 250;
/** Fetching pauses while the target has not acknowledged this many fetched bytes. */
const HELD_BYTES_MAX = 32 * 1024 * 1024;
/** Records stop waiting for their schemas once `_schemas` has been unavailable for this long. */
const SCHEMAS_WAIT_MS = 30_000;

export class Fetchers {
  readonly #context: CopyContext;
  readonly #topics: ReadonlyMap<string, TopicCopy>;
  readonly #bytesPerSecond: number | undefined;
  readonly #signal: AbortSignal;
  readonly #bucket = new TokenBucket();
  readonly #running = new Set<number | typeof SCHEMAS_TOPIC>();
  /** The partition that has waited longest for records comes first in a fetch, so that none starves. */
  readonly #servedMs = new WeakMap<PartitionCopy, number>();
  readonly #fetchBytes = new Map<number | typeof SCHEMAS_TOPIC, number>();
  #heldBytes = 0;
  #schemasLateMs: number | undefined;
  fetchedBytes = 0;

  constructor(
    context: CopyContext,
    topics: ReadonlyMap<string, TopicCopy>,
    bytesPerSecond: number | undefined,
    signal: AbortSignal,
  ) {
    this.#context = context;
    this.#topics = topics;
    this.#bytesPerSecond = bytesPerSecond;
    this.#signal = signal;
  }

  /** Starts the loops of new brokers. `_schemas` has its own loop, because the others wait for it. */
  start(): void {
    for (const lane of [...this.#context.source.nodeIds, SCHEMAS_TOPIC] as const)
      if (!this.#running.has(lane)) void this.#run(lane);
  }

  async #run(lane: number | typeof SCHEMAS_TOPIC): Promise<void> {
    const { source } = this.#context;
    // Node.js warns if many loops listen to the same signal.
    const signal = AbortSignal.any([this.#signal]);
    this.#running.add(lane);
    while (
      !signal.aborted &&
      (lane === SCHEMAS_TOPIC ? this.#topics.has(lane) : source.nodeIds.includes(lane))
    ) {
      const pauseMs = await this.#fetch(lane);
      if (pauseMs > 0) await sleep(source.runtime.timers, pauseMs, signal);
    }
    this.#running.delete(lane);
  }

  /** Fetches once, and returns the time to wait before the next fetch. */
  async #fetch(lane: number | typeof SCHEMAS_TOPIC): Promise<number> {
    const { source, nowMs } = this.#context;
    const { timers, clock } = source.runtime;
    const isSchemas = lane === SCHEMAS_TOPIC;
    const wanted = [...this.#topics.values()]
      .flatMap(({ partitions }) => partitions)
      .flatMap((copy) => {
        const position = isSchemas === (copy === this.#schemas) && copy.nextFetch();
        return position && (isSchemas || position.leaderId === lane) ? { copy, position } : [];
      })
      .sort((a, b) => (this.#servedMs.get(a.copy) ?? 0) - (this.#servedMs.get(b.copy) ?? 0));
    if (!wanted[0] || (!isSchemas && this.#heldBytes > HELD_BYTES_MAX)) return IDLE_MS;
    const rate = isSchemas ? undefined : this.#bytesPerSecond;
    const [sentMs, startMs] = [nowMs(), clock.monotonicMs()];
    const fetchBytes = this.#fetchBytes.get(lane) ?? FETCH_BYTES_MIN;
    const options = {
      waitMs: FETCH_WAIT_MS,
      bytesMax: Math.ceil(Math.min(fetchBytes, (rate ?? Number.POSITIVE_INFINITY) / 4)),
      channel: `fetches ${lane}`,
    };
    const results = await source
      .fetch(
        wanted[0].position.leaderId,
        wanted.map(({ position }) => position),
        options,
      )
      .catch((error: unknown) => {
        if (!this.#signal.aborted) for (const { copy } of wanted) copy.fail(error);
        return [];
      });
    const sizes = results.map(
      (fetched) => fetched?.records.reduce((sum, { length }) => sum + length, 0) ?? 0,
    );
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    this.fetchedBytes += bytes;
    const elapsedMs = Math.max(1, clock.monotonicMs() - startMs);
    if (elapsedMs > FETCH_MS || bytes > fetchBytes / 4) {
      const fitting = (bytes * FETCH_MS) / elapsedMs;
      this.#fetchBytes.set(lane, Math.max(FETCH_BYTES_MIN, Math.min(fitting, FETCH_BYTES_MAX)));
    }
    if (bytes > 0 && !isSchemas) await this.#awaitSchemas();
    if (this.#signal.aborted) return 0;
    const appends = wanted.map(async ({ copy, position }, index) => {
      const [fetched, size = 0] = [results[index], sizes[index]];
      if (!fetched) return;
      this.#heldBytes += size;
      await copy.accept(position, fetched, sentMs);
      this.#heldBytes -= size;
      if (copy.endOffset > position.offset || copy.endOffset >= fetched.highWatermark)
        this.#servedMs.set(copy, clock.monotonicMs());
    });
    await atMost(timers, APPEND_WAIT_MS, Promise.all(appends));
    const lingerMs = bytes < LINGER_BYTES ? startMs + LINGER_MS - clock.monotonicMs() : 0;
    return Math.max(lingerMs, rate ? this.#bucket.take(bytes, rate, clock.monotonicMs()) : 0);
  }

  get #schemas(): PartitionCopy | undefined {
    return this.#topics.get(SCHEMAS_TOPIC)?.partitions[0];
  }

  /** Waits until the target has every schema that the records fetched so far can refer to. */
  async #awaitSchemas(): Promise<void> {
    const { source } = this.#context;
    const { clock, timers } = source.runtime;
    let endOffset: number | undefined;
    for (
      let copy = this.#schemas;
      copy && copy.topic.stopped === undefined && !this.#signal.aborted;
      copy = this.#schemas
    ) {
      if (copy.problem === '') this.#schemasLateMs = undefined;
      else this.#schemasLateMs ??= clock.monotonicMs() + SCHEMAS_WAIT_MS;
      if (clock.monotonicMs() > (this.#schemasLateMs ?? Number.POSITIVE_INFINITY)) return;
      // The copy of `_schemas` reports a failure of its leader.
      endOffset ??= await source.offsetOf(copy.from, 'end').catch(() => undefined);
      if (endOffset !== undefined && copy.endOffset >= endOffset) return;
      await sleep(timers, IDLE_MS);
    }
  }
}
