/**
 * Performs the I/O for `sender.ts`, like the sender thread of Kafka's Java producer. It obtains producer ids,
 * sends the Produce requests that the core plans, passes the responses back, and settles the records'
 * promises.
 */

import { asError } from '../../platform/as-error.ts';
import { hasCompressor, loadCompressor } from '../../protocol/compression.ts';
import type { ClientEvents } from '../client-events.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Emitter } from '../emitter.ts';
import { Alarm } from '../waiting.ts';
import type { Delivery } from './accumulator.ts';
import { LongWaits } from './long-waits.ts';
import type { ProducerSettings } from './options.ts';
import { ProduceExchanges } from './produce-exchanges.ts';
import type { RecordBuffer } from './record-buffer.ts';
import { SenderCore } from './sender.ts';
import type { LeaderView, Settled } from './sender-types.ts';
import type { ProducerStats } from './stats.ts';

const NOW = Promise.resolve();

export class SenderLoop {
  readonly core: SenderCore;
  readonly waits: LongWaits;
  readonly #cluster: Cluster;
  readonly #events: Emitter<ClientEvents>;
  readonly #stats: ProducerStats;
  readonly #buffer: Pick<RecordBuffer<never, never>, 'release' | 'advance'>;
  readonly #onSettled: () => void;
  readonly #exchanges: ProduceExchanges;
  readonly #leaders: LeaderView;
  readonly #alarm: Alarm;
  #isScheduled = false;
  #codecState: 'ready' | 'loading' | Error = 'ready';
  #isClosed = false;

  constructor(
    cluster: Cluster,
    settings: ProducerSettings,
    watch: { readonly events: Emitter<ClientEvents>; readonly stats: ProducerStats },
    buffer: Pick<RecordBuffer<never, never>, 'release' | 'advance'>,
    onSettled: () => void,
  ) {
    this.#cluster = cluster;
    this.#events = watch.events;
    this.#stats = watch.stats;
    this.#buffer = buffer;
    this.#onSettled = onSettled;
    const { limits, idempotent, compression, compressionLevel, transactionalId } = settings;
    const transactional = transactionalId !== null;
    const format = {
      compression,
      transactional,
      ...(compressionLevel !== undefined && { compressionLevel }),
    };
    this.core = new SenderCore({ ...limits, idempotent, transactional, format });
    this.#exchanges = new ProduceExchanges(cluster, settings, this.core, watch, () => {
      this.settle();
      this.wake();
    });
    this.#leaders = {
      leaderOf: (topic, partition) => cluster.metadata.partition(topic, partition)?.leaderId,
      whyNone: (topic, partition) => cluster.whyNoLeader(topic, partition),
    };
    this.#alarm = new Alarm(cluster.runtime, () => this.#run());
    this.waits = new LongWaits(cluster.runtime, this.#events, this.core.accumulator.active, this.#leaders);
    if (!hasCompressor(compression)) void this.#loadCodec(compression);
  }

  /**
   * Schedules the loop in a microtask, so that records appended synchronously are batched even with
   * `lingerMs: 0`.
   */
  wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void NOW.then(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  /** Requests the producer id early, in parallel with the first metadata lookup. */
  prepare(): void {
    if (this.core.lacksProducerId) void this.#exchanges.initialize();
  }

  onMetadata(): void {
    this.core.onLeadersChanged(this.#leaders);
    this.wake();
  }

  /** Settles the promises of acknowledged and failed records, and frees their buffer space. */
  settle(): void {
    const nowMs = this.#cluster.runtime.clock.monotonicMs();
    for (const settled of this.core.takeSettled()) {
      const { batch, error } = settled;
      this.#buffer.release(batch.bufferBytes);
      this.#stats.onSettled(batch, error, nowMs);
      const { topic, partition, deliveries } = batch;
      if (error !== undefined)
        this.#events.emit('deliveryFailed', { topic, partition, records: deliveries.length, error });
      deliver(settled);
    }
    this.#buffer.advance();
    this.#onSettled();
  }

  close(): void {
    this.#isClosed = true;
    this.#exchanges.close();
    this.#alarm.clear();
    this.waits.close();
  }

  #run(): void {
    if (this.#isClosed || this.#codecState === 'loading') return;
    if (this.#codecState instanceof Error) this.core.failAll(this.#codecState);
    const plan = this.core.plan(this.#leaders, this.#cluster.runtime.clock.monotonicMs());
    for (const work of plan.requests) void this.#exchanges.carryOut(work);
    if (plan.needsMetadata) this.#cluster.requestUpdate();
    if (plan.needsProducerId) void this.#exchanges.initialize();
    this.#alarm.set(plan.wakeAtMs);
    this.waits.watch();
    this.settle();
  }

  /** Loads the compression codec. No batch is sealed or sent until it has loaded. */
  async #loadCodec(compression: number): Promise<void> {
    this.#codecState = 'loading';
    try {
      await loadCompressor(compression);
      this.#codecState = 'ready';
    } catch (error) {
      this.#codecState = asError(error);
    }
    this.#run();
  }
}

function deliver({ batch, offset, appendTimeMs, error }: Settled): void {
  const { topic, partition, deliveries, tags } = batch;
  for (let i = 0; i < deliveries.length; i++) {
    const delivery = deliveries[i] as Delivery;
    const tag = tags[i] as number;
    if (error !== undefined) delivery.failed(tag, error);
    else delivery.delivered(tag, topic, partition, offset < 0 ? -1 : offset + i, appendTimeMs);
  }
}
