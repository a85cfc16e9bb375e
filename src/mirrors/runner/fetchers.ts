/** Runs one fetch loop for each broker of the source, and hands the results to the partitions' copies. */

import { atMost, sleep } from '../../core/platform/time/retry.ts';
import { TokenBucket } from '../../core/platform/time/token-bucket.ts';
import { slicesOf } from './batches.ts';
import { FetchSession } from './fetch-session.ts';
import { FetchSize, NEAR_PARTITION_BYTES } from './fetch-size.ts';
import type { CopyContext, PartitionCopy, TopicCopy } from './partition-copy.ts';
import { type Fetched, type FetchPosition, STORED_WAIT_MS } from './remote-cluster.ts';
import { SCHEMAS_TOPIC } from './topics.ts';

type Lane = number | typeof SCHEMAS_TOPIC;

interface Wanted {
  readonly copy: PartitionCopy;
  readonly position: FetchPosition & { readonly leaderId: number };
}

const FETCH_WAIT_MS = 250;
/** The wait after a fetch that found nothing. A longer one would show as lag. */
const IDLE_WAIT_MS = 500;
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

const bytesIn = (fetched: Fetched | undefined): number =>
  fetched?.records.reduce((sum, { length }) => sum + length, 0) ?? 0;

export class Fetchers {
  readonly #context: CopyContext;
  readonly #topics: ReadonlyMap<string, TopicCopy>;
  readonly #bytesPerSecond: number | undefined;
  readonly #signal: AbortSignal;
  readonly #bucket = new TokenBucket();
  readonly #running = new Set<Lane>();
  /** The partition that has waited longest for records comes first in a fetch, so that none starves. */
  readonly #servedMs = new WeakMap<PartitionCopy, number>();
  readonly #idle = new Set<Lane>();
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

  async #run(lane: Lane): Promise<void> {
    const { source } = this.#context;
    // Node.js warns if many loops listen to the same signal.
    const signal = AbortSignal.any([this.#signal]);
    const size = new FetchSize();
    // The lane of `_schemas` follows its leader from broker to broker.
    const session = lane === SCHEMAS_TOPIC ? undefined : new FetchSession();
    this.#running.add(lane);
    while (
      !signal.aborted &&
      (lane === SCHEMAS_TOPIC ? this.#topics.has(lane) : source.nodeIds.includes(lane))
    ) {
      const pauseMs = await this.#fetch(lane, size, session);
      if (pauseMs > 0) await sleep(source.runtime.timers, pauseMs, signal);
    }
    this.#running.delete(lane);
  }

  /** Fetches once, and returns the time to wait before the next fetch. */
  async #fetch(lane: Lane, size: FetchSize, session: FetchSession | undefined): Promise<number> {
    const { source, nowMs } = this.#context;
    const { timers, clock } = source.runtime;
    const isSchemas = lane === SCHEMAS_TOPIC;
    const wanted = this.#wantedIn(lane);
    if (!session?.isOpen)
      wanted.sort((a, b) => (this.#servedMs.get(a.copy) ?? 0) - (this.#servedMs.get(b.copy) ?? 0));
    if (!wanted[0] || (!isSchemas && this.#heldBytes > HELD_BYTES_MAX)) return IDLE_MS;
    const rate = isSchemas ? undefined : this.#bytesPerSecond;
    const [sentMs, startMs] = [nowMs(), clock.monotonicMs()];
    const isBehind = wanted.some(({ copy, position }) => copy.sourceEndOffset > position.offset);
    // A partition that is being appended can join only the next fetch.
    const waitMs = this.#idle.has(lane) && this.#heldBytes === 0 ? IDLE_WAIT_MS : FETCH_WAIT_MS;
    const options = {
      waitMs: isBehind ? STORED_WAIT_MS : waitMs,
      bytesMax: Math.ceil(Math.min(size.bytesMax, (rate ?? Number.POSITIVE_INFINITY) / 4)),
      partitionBytesMax: size.partitionBytesMax,
      channel: `fetches ${lane}`,
      session,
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
    const bytes = results.reduce((sum, fetched) => sum + bytesIn(fetched), 0);
    this.fetchedBytes += bytes;
    size.note(bytes, clock.monotonicMs() - startMs);
    if (bytes > 0 && !isSchemas) await this.#awaitSchemas();
    if (this.#signal.aborted) return 0;
    const appends: Promise<void>[] = [];
    wanted.forEach((each, index) => {
      const fetched = results[index];
      if (!fetched) return;
      if (each.copy.isCurrent(each.position, fetched, sentMs)) this.#servedMs.set(each.copy, startMs);
      else appends.push(this.#append(each, fetched, sentMs));
    });
    if (appends.length === 0) this.#idle.add(lane);
    else this.#idle.delete(lane);
    await atMost(timers, APPEND_WAIT_MS, Promise.all(appends));
    const lingerMs = bytes < LINGER_BYTES ? startMs + LINGER_MS - clock.monotonicMs() : 0;
    return Math.max(lingerMs, rate ? this.#bucket.take(bytes, rate, clock.monotonicMs()) : 0);
  }

  #wantedIn(lane: Lane): Wanted[] {
    const schemas = this.#schemas;
    const wanted: Wanted[] = [];
    if (lane === SCHEMAS_TOPIC) {
      const position = schemas?.nextFetch();
      return schemas && position ? [{ copy: schemas, position }] : [];
    }
    for (const { partitions } of this.#topics.values())
      for (const copy of partitions) {
        const position = copy === schemas ? undefined : copy.nextFetch();
        if (position?.leaderId === lane) wanted.push({ copy, position });
      }
    return wanted;
  }

  /** Hands a result to its copy in slices, because the large fetch from a distant source would not fit into a request. */
  async #append({ copy, position }: Wanted, fetched: Fetched, sentMs: number): Promise<void> {
    const bytes = bytesIn(fetched);
    this.#heldBytes += bytes;
    let { offset } = position;
    for (const { records, endOffset } of slicesOf(fetched.records, NEAR_PARTITION_BYTES)) {
      await copy.accept({ ...position, offset }, { ...fetched, records }, sentMs);
      // After a failure, or at a new leader epoch, the rest is fetched again.
      if (copy.endOffset !== endOffset) break;
      offset = endOffset;
    }
    this.#heldBytes -= bytes;
    if (copy.endOffset > position.offset || copy.endOffset >= fetched.highWatermark)
      this.#servedMs.set(copy, this.#context.source.runtime.clock.monotonicMs());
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
