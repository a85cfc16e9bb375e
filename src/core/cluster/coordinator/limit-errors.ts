/** Logs and counts the failures of coordinator requests, including those that exceed a configured limit. */

import { discardAfter, type Isolation } from '../../platform/isolation.ts';
import { LogRateLimiter } from '../../platform/logging/log-rate-limiter.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter } from '../../platform/ports.ts';
import { registerTwin } from '../../platform/process/twin-classes.ts';
import { type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { GroupLimits } from './limits.ts';
import { COORDINATOR_METRICS } from './metrics.ts';
import type { TransactionLimits } from './transactions/limits.ts';

/** A key in the `limits` section of the config. */
type LimitKey = keyof GroupLimits | keyof TransactionLimits;

export class LimitError extends KafkaError {
  readonly limit: LimitKey;

  constructor(code: ErrorName, limit: LimitKey, problem: string) {
    super(code, `${problem} (limits.${limit})`);
    this.limit = limit;
  }
}
registerTwin('LimitError', LimitError);

interface Ports {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly isolation?: Isolation | undefined;
}

export class FailureReporter {
  readonly #ports: Ports;
  readonly #lines = new LogRateLimiter();

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  /** Logs an expected Kafka error at debug level, a limit violation as a warning, and anything else as an error. */
  report(error: unknown, ids: object, message: string): void {
    const { logger, isolation } = this.#ports;
    if (isolation) discardAfter(error, isolation);
    if (error instanceof LimitError) this.reportLimit(error, ids);
    else if (error instanceof KafkaError)
      logger.debug({ ...ids, code: error.code, reason: error.message }, message);
    else logger.error({ ...ids, error }, message);
  }

  /**
   * Logs and counts a request that exceeded a configured limit. The log is often the only place where an
   * operator can see which limit it was, because most Kafka responses carry only an error code.
   */
  reportLimit({ limit, code, message }: LimitError, ids: object): void {
    const { clock, logger, meter = silentMeter } = this.#ports;
    meter.counter(COORDINATOR_METRICS.limitRejections, limit).add();
    const suppressed = this.#lines.admit(limit, clock.monotonicMs());
    if (suppressed === undefined) return;
    const shortIds = Object.fromEntries(Object.entries(ids).map(([key, id]) => [key, shortened(id)]));
    logger.warn(
      { ...shortIds, limit: `limits.${limit}`, code, reason: message, ...(suppressed > 0 && { suppressed }) },
      'Rejected a request that exceeds a coordinator limit',
    );
  }
}

const LOGGED_ID_LENGTH_MAX = 255;

/** Truncates an id for logging, since it may have been rejected for being too long. */
const shortened = (id: unknown): unknown => (typeof id === 'string' ? id.slice(0, LOGGED_ID_LENGTH_MAX) : id);
