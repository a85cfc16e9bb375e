import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Counter, Histogram, Logger, Meter } from '../../platform/ports.ts';
import { LOG_METRICS } from './metrics.ts';

/** The metrics and disk-full log messages shared by all logs of a directory. */
export class LogEvents {
  readonly truncations: Counter;
  readonly corruptions: Counter;
  readonly recoveries: Counter;
  readonly deletedSegments: Counter;
  readonly trimmedBytes: Counter;
  readonly flushSeconds: Histogram;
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
    this.trimmedBytes = meter.counter(LOG_METRICS.trimmedBytes);
    this.flushSeconds = meter.histogram(LOG_METRICS.flushSeconds);
  }

  /** The number of logs and periodic jobs that are blocked by a full disk. */
  get fullCount(): number {
    return this.#full.size;
  }

  /** Records that a write failed because the disk is full. Only the first failure is logged, not the retries. */
  diskFull(name: string, reason: string): void {
    if (this.#full.size === 0) this.#logger.error({ name, reason }, 'The disk is full; rejecting appends');
    this.#full.add(name);
  }

  /** Records that the log or job `name` is no longer blocked by a full disk. */
  diskHasRoom(name: string): void {
    if (this.#full.delete(name) && this.#full.size === 0) {
      this.#logger.info({ name }, 'The disk has free space again; accepting appends');
    }
  }
}
