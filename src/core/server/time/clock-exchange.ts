/** Reads the clocks of the voters for this node's `ClusterClock`, and reports what it concludes. */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Logger, Sample, Timer, Timers } from '../../platform/ports.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import { SERVER_METRICS } from '../metrics.ts';
import type { NodeService } from '../node-service.ts';
import type { ClusterClock } from './cluster-clock.ts';

const INTERVAL_MS = 5_000;
const UNAGREED_INTERVAL_MS = 1_000;
/** A reading is uncertain by half of its round trip, which must stay well below the tolerance. */
const ROUND_TRIP_MS_MAX = 2_000;
const READING_AGE_MS_MAX = 4 * INTERVAL_MS;
/** It takes three clocks to outvote one, so other brokers join a smaller quorum. */
const CLOCKS_MIN = 3;
const STORE_INTERVAL_MS = 3_600_000;
/** Nodes start at different times, so a missing agreement is no fault at first. */
const UNAGREED_WARNING_MS = 30_000;

/** A node's own clock, and its agreed time or -1. */
interface Times {
  readonly wallMs: number;
  readonly agreedMs: number;
}

interface Reading {
  readonly offsetMs: number;
  readonly agreedOffsetMs: number | undefined;
  readonly atMs: number;
  /** Half of the round trip, because the other node may have read its clock at any moment of it. */
  readonly errorMs: number;
}

export interface ClockExchangeOptions {
  readonly nodeId: number;
  readonly clock: ClusterClock;
  readonly timers: Timers;
  readonly logger: Logger;
  voterIds(): readonly number[];
  image(): MetadataImage;
  /** Reads another node's clock. @throws RpcError `unsupported-version` if the node is too old */
  read(nodeId: number, timeoutMs: number): Promise<Times>;
  store(wallMs: number): Promise<void>;
}

export class ClockExchange implements NodeService {
  readonly #options: ClockExchangeOptions;
  readonly #readings = new Map<number, Reading>();
  /** Nodes of an older release cannot report their clock. They do not count, or retention would wait for them. */
  readonly #abstaining = new Set<number>();
  /** The nodes whose last reading failed. */
  readonly #silent = new Set<number>();
  readonly #inFlight = new Set<number>();
  #timer: Timer | undefined;
  #startedAtMs = 0;
  #storedAtMs = Number.NEGATIVE_INFINITY;
  #storing: Promise<void> | undefined;
  #logged: 'right' | 'skewed' | 'unknown' | 'jumped' = 'right';

  constructor(options: ClockExchangeOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock } = this.#options;
    this.#startedAtMs = clock.monotonicMs();
    clock.onMachineJump = () => this.#readSoon();
    this.#readAll();
  }

  close(): void {
    if (this.#timer) this.#options.timers.clear(this.#timer);
    this.#timer = undefined;
  }

  /** Resolves when no write to the data directory is running. */
  async idle(): Promise<void> {
    await this.#storing;
  }

  /** Serves another node. Its request shows that it runs, so a missing reading need not wait for the timer. */
  onRead(nodeId: number): Times {
    if (this.#timer && !this.#readings.has(nodeId) && this.#sources().includes(nodeId))
      void this.#read(nodeId);
    const { clock } = this.#options;
    return {
      wallMs: Math.floor(clock.machine.wallMs()),
      agreedMs: clock.isAgreed ? Math.floor(clock.wallMs()) : -1,
    };
  }

  /** A new controller dates and expires things at once, so it needs the time before the next interval. */
  onQuorumChange(): void {
    if (this.#options.clock.state === 'unknown') this.#readSoon();
  }

  sample(sample: Sample): void {
    const { skewMs, isAgreed } = this.#options.clock;
    sample(SERVER_METRICS.clockSkew, skewMs / 1000);
    sample(SERVER_METRICS.clockAgreed, isAgreed ? 1 : 0);
  }

  #readSoon(): void {
    if (this.#timer) this.#schedule(0);
  }

  #schedule(delayMs: number): void {
    this.close();
    this.#timer = this.#options.timers.set(delayMs, () => this.#readAll());
  }

  #readAll(): void {
    const { clock, nodeId } = this.#options;
    this.#conclude();
    this.#schedule(clock.isAgreed ? INTERVAL_MS : UNAGREED_INTERVAL_MS);
    for (const id of this.#sources()) if (id !== nodeId) void this.#read(id);
  }

  /** Returns the nodes whose clocks count. */
  #sources(): readonly number[] {
    const voters = this.#options.voterIds();
    if (voters.length >= CLOCKS_MIN) return voters;
    const others = this.#options.image().sortedBrokers();
    const ids = others.filter(({ fenced }) => !fenced).map(({ id }) => id);
    return [...new Set([...voters, ...ids])].slice(0, CLOCKS_MIN);
  }

  async #read(nodeId: number): Promise<void> {
    if (this.#inFlight.has(nodeId)) return;
    const { clock, read } = this.#options;
    const sentAtMs = clock.monotonicMs();
    this.#inFlight.add(nodeId);
    try {
      const { wallMs, agreedMs } = await read(nodeId, ROUND_TRIP_MS_MAX);
      const atMs = clock.monotonicMs();
      const readAtMs = (sentAtMs + atMs) / 2;
      const agreedOffsetMs = agreedMs < 0 ? undefined : agreedMs - readAtMs;
      this.#abstaining.delete(nodeId);
      this.#silent.delete(nodeId);
      // A process that was paused gets the response before the timeout.
      if (atMs - sentAtMs <= ROUND_TRIP_MS_MAX)
        this.#readings.set(nodeId, {
          offsetMs: wallMs - readAtMs,
          agreedOffsetMs,
          atMs,
          errorMs: atMs - readAtMs,
        });
    } catch (error) {
      if (error instanceof RpcError && error.code === 'unsupported-version') this.#abstaining.add(nodeId);
      else this.#silent.add(nodeId);
    }
    this.#inFlight.delete(nodeId);
    if (this.#timer) this.#conclude();
  }

  #conclude(): void {
    const { clock, nodeId } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const [id, { atMs }] of this.#readings)
      if (nowMs - atMs > READING_AGE_MS_MAX) this.#readings.delete(id);
    const sources = this.#sources();
    if (sources.length === 0) return;
    // The quorum may consist of this node and an older one, so a node that is down cannot count then.
    const isMixed = sources.some((id) => this.#abstaining.has(id));
    const able = sources.filter((id) => !this.#abstaining.has(id) && !(isMixed && this.#silent.has(id)));
    const ids = able.length > 0 ? able : [nodeId];
    const offsetsMs = ids.flatMap((id) => this.#readings.get(id)?.offsetMs ?? []);
    const [agreedOffsetMs] = ids.flatMap((id) => this.#readings.get(id)?.agreedOffsetMs ?? []);
    const errorMs = Math.max(0, ...ids.map((id) => this.#readings.get(id)?.errorMs ?? 0));
    clock.update({
      size: ids.length,
      includesSelf: ids.includes(nodeId),
      offsetsMs,
      agreedOffsetMs,
      errorMs,
    });
    this.#report(nowMs);
    if (sources.length === 1 && clock.isAgreed && nowMs - this.#storedAtMs >= STORE_INTERVAL_MS)
      this.#store(nowMs);
  }

  #store(nowMs: number): void {
    const { clock, store, logger } = this.#options;
    if (this.#storing) return;
    this.#storedAtMs = nowMs;
    this.#storing = store(clock.wallMs())
      .catch((error: unknown) => logger.debug({ error }, 'Could not store the time'))
      .finally(() => {
        this.#storing = undefined;
      });
  }

  #report(nowMs: number): void {
    const { clock, logger } = this.#options;
    const { state, skewMs } = clock;
    // The stored time must follow a confirmed jump, or the next start would doubt the clock again.
    if (state === 'jumped') this.#storedAtMs = Number.NEGATIVE_INFINITY;
    const found = state !== 'agreed' ? state : skewMs === 0 ? 'right' : 'skewed';
    if (found === this.#logged || (found === 'unknown' && nowMs - this.#startedAtMs < UNAGREED_WARNING_MS))
      return;
    this.#logged = found;
    const fields = { skewSeconds: Math.round(skewMs / 1000) };
    if (found === 'right') logger.info({}, "This machine's clock agrees with the cluster again");
    else if (found === 'skewed')
      logger.warn(
        fields,
        "This machine's clock is wrong; using the time of the majority until it is corrected",
      );
    else if (found === 'jumped')
      logger.warn(
        fields,
        'The time has jumped; nothing expires until the new time has lasted for up to 10 minutes',
      );
    else logger.warn({}, 'No majority of the voters agrees on the time; nothing expires until one does');
  }
}
