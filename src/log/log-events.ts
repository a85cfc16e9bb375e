import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { Counter, Histogram, Logger, Meter } from '../platform/ports.ts';
import { LOG_METRICS } from './metrics.ts';

/** Counts what happens to the logs of one directory, and logs what concerns all of them. */
export class LogEvents {
  readonly truncations: Counter;
  readonly corruptions: Counter;
  readonly recoveries: Counter;
  readonly deletedSegments: Counter;
  readonly roundSeconds: Histogram;
  readonly meter: Meter;
  readonly #logger: Logger;
  readonly #full = new Set<string>();

  constructor(logger: Logger, meter: Meter = silentMeter) {
    this.#logger = logger;
    this.meter = meter;
    this.truncations = meter.counter(LOG_METRICS.truncations);
    this.corruptions = meter.counter(LOG_METRICS.corruptions);
    this.recoveries = meter.counter(LOG_METRICS.recoveries);
    this.deletedSegments = meter.counter(LOG_METRICS.deletedSegments);
    this.roundSeconds = meter.histogram(LOG_METRICS.roundSeconds);
  }

  /** The number of logs and periodic jobs that are held up by a full disk. */
  get fullCount(): number {
    return this.#full.size;
  }

  /**
   * Notes that a write found no room. However often writes are tried again, there is one log line when the
   * disk is full and one when it has room again.
   */
  diskFull(name: string, reason: string): void {
    if (this.#full.size === 0) this.#logger.error({ name, reason }, 'The disk is full, appends are refused');
    this.#full.add(name);
  }

  /** Notes that a write went through, or that its log is gone. */
  diskHasRoom(name: string): void {
    if (this.#full.delete(name) && this.#full.size === 0) {
      this.#logger.info({ name }, 'The disk has room again, appends are taken');
    }
  }
}
