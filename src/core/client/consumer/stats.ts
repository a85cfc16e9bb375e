/** The counters of a consumer, and the events that it emits. */

import type { ClientEvents } from '../client-events.ts';
import type { Emitter } from '../emitter.ts';
import { type ConsumerMetrics, Histogram } from '../metrics.ts';
import type { FetchPositions } from './fetch-positions.ts';

/** The event emitter and counters that the parts of a consumer share. */
export interface ConsumerTelemetry {
  readonly events: Emitter<ClientEvents>;
  readonly stats: ConsumerStats;
  /** The time (monotonic) at which a record was last finished. */
  readonly progress: { atMs: number | undefined };
}

export class ConsumerStats {
  readonly fetchLatencyMs = new Histogram();
  recordsConsumed = 0;
  recordsSkipped = 0;
  bytesConsumed = 0;
  bytesFetched = 0;
  fetches = 0;
  fetchesInFlight = 0;
  retries = 0;
  rebalances = 0;
  handlerRetries = 0;
  deadLetters = 0;

  snapshot(positions: FetchPositions): ConsumerMetrics {
    const { fetchLatencyMs, ...counts } = this;
    return {
      ...counts,
      fetchLatencyMs: fetchLatencyMs.snapshot(),
      bufferedBytes: positions.bufferedBytes,
      lag: [...positions.all()].map(({ topic, partition, lag }) => ({ topic, partition, lag })),
    };
  }
}
