/** Rejections at a configured limit of a coordinator: the error, its log line and its metric. */

import { LineLimit } from '../platform/logging/line-limit.ts';
import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter } from '../platform/ports.ts';
import { type ErrorName, KafkaError } from '../protocol/errors.ts';
import type { GroupLimits } from './limits.ts';
import { COORDINATOR_METRICS } from './metrics.ts';
import type { TransactionLimits } from './transactions/limits.ts';

/** A config key below `limits`. */
type LimitKey = keyof GroupLimits | keyof TransactionLimits;

export class LimitError extends KafkaError {
  readonly limit: LimitKey;

  constructor(code: ErrorName, limit: LimitKey, problem: string) {
    super(code, `${problem} (limits.${limit})`);
    this.limit = limit;
  }
}

interface Ports {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

/** Most responses of Kafka's protocol carry no error message, so the log is where an operator finds the key. */
export class LimitRejections {
  readonly #ports: Ports;
  readonly #lines = new LineLimit();

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  report({ limit, code, message }: LimitError, ids: object): void {
    const { clock, logger, meter = silentMeter } = this.#ports;
    meter.counter(COORDINATOR_METRICS.limitRejections, limit).add();
    const suppressed = this.#lines.admit(limit, clock.monotonicMs());
    if (suppressed === undefined) return;
    const shortIds = Object.fromEntries(Object.entries(ids).map(([key, id]) => [key, shortened(id)]));
    logger.warn(
      { ...shortIds, limit: `limits.${limit}`, code, reason: message, ...(suppressed > 0 && { suppressed }) },
      'Rejected a request at a limit of the coordinator',
    );
  }
}

const LOGGED_ID_LENGTH_MAX = 255;

/** The length of an id may be the very reason for its rejection. */
const shortened = (id: unknown): unknown => (typeof id === 'string' ? id.slice(0, LOGGED_ID_LENGTH_MAX) : id);
