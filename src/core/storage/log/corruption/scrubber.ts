/**
 * A node's scrubber, which periodically verifies every segment at a throttled rate. A corrupt replica
 * goes offline and is rebuilt from its peers, just as if a fetch had found the corruption.
 */

import type { Clock, Counter, Logger, Random, Timers } from '../../../platform/ports.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { LogEvents } from '../log-events.ts';
import { LOG_METRICS } from '../metrics.ts';
import type { PartitionLog } from '../partition-log.ts';
import type { Throttle } from '../segments/segment-walk.ts';

export interface ScrubberOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly events: LogEvents;
  readonly intervalMs: number;
  readonly bytesPerSecondMax: number;
  readonly logs: () => Iterable<PartitionLog>;
}

export class Scrubber implements Throttle {
  readonly #options: ScrubberOptions;
  readonly #bytesRead: Counter;
  readonly #stopping = new AbortController();

  constructor(options: ScrubberOptions) {
    this.#options = options;
    this.#bytesRead = options.events.meter.counter(LOG_METRICS.scrubbedBytes);
  }

  /** Verifies all segments that are due. */
  async run(): Promise<void> {
    const { clock, random, logger, intervalMs } = this.#options;
    const logs = [...this.#options.logs()];
    // Start at a random log, so that a node that restarts often still verifies all its logs eventually.
    const first = Math.floor(random.float() * logs.length);
    let bytes = 0;
    for (const log of [...logs.slice(first), ...logs.slice(0, first)]) {
      if (this.#stopping.signal.aborted) return;
      const nowWallMs = clock.wallMs();
      try {
        bytes += await log.scrub.run(this, nowWallMs, nowWallMs - intervalMs);
      } catch (error) {
        // A KafkaError means corruption, which the log has already reported.
        if (!(error instanceof KafkaError)) throw error;
      }
    }
    if (bytes > 0) logger.info({ logs: logs.length, bytes }, 'Scrubbed the logs');
  }

  after(bytes: number): Promise<void> {
    const { timers, bytesPerSecondMax } = this.#options;
    this.#bytesRead.add(bytes);
    return sleep(timers, (bytes / bytesPerSecondMax) * 1000, this.#stopping.signal);
  }

  /** Stops the scrubber and cancels its current throttle delay. */
  stop(): void {
    this.#stopping.abort();
  }
}
