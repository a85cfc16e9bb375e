/** Validates the options of queues and workers, so that a mistake fails at the call that contains it. */

import { BACKOFF_RULES } from '../../core/client/backoff-option.ts';
import {
  between,
  check,
  checkedLater,
  integer,
  object,
  ofType,
  oneOf,
  orNull,
  type Rule,
  type Rules,
  withMethods,
} from '../../core/client/option-rules.ts';
import { bullMqHint } from './bullmq/bullmq-options.ts';
import type { QueueOptions, QueueSettings, RequestOptions, WorkerOptions } from './types.ts';

const DAY_MS = 86_400_000;
const INT_MAX = 2 ** 31 - 1;

const table = (rules: Rules, required: readonly string[] = []): Rule => object(rules, { required, unknown });

function unknown(name: string, path: string): string | undefined {
  if (Object.hasOwn(WORKER, name)) return `${path} is unknown; pass it to work()`;
  return bullMqHint(name, path);
}

const serde = withMethods('a serde, such as string or json()', 'serialize', 'deserialize');
const rateLimit = table({ jobs: integer(1, INT_MAX), intervalMs: integer(100, 7 * DAY_MS) }, [
  'jobs',
  'intervalMs',
]);
export const attempts = integer(1, 10_000);
export const backoff = table(BACKOFF_RULES, ['type', 'delayMs']);
export const SETTINGS: Rules<QueueSettings> = {
  attempts,
  backoff,
  orderBy: oneOf('key', 'none'),
  fairness: oneOf('key', 'none'),
  keyConcurrency: orNull(integer(1, INT_MAX)),
  keyRateLimit: orNull(rateLimit),
  rateLimit: orNull(rateLimit),
  lockDurationMs: integer(1_000, 3_600_000),
  globalConcurrency: orNull(integer(1, INT_MAX)),
  statusRetentionMs: integer(1_000),
  deadLetterRetentionMs: orNull(integer(1_000)),
};
export const WORKER: Rules<WorkerOptions> = {
  ...SETTINGS,
  concurrency: integer(1, 10_000),
  tracePerRun: ofType('boolean'),
  timeoutMs: integer(1, INT_MAX),
};
const QUEUE: Rules<QueueOptions> = {
  value: serde,
  result: serde,
  track: ofType('boolean'),
  partitions: integer(1, INT_MAX),
  replicationFactor: integer(1, 32_767),
  guard: checkedLater,
  declared: checkedLater,
};
const REQUEST: Rules<RequestOptions> = {
  timeoutMs: integer(1, INT_MAX),
  jobId: checkedLater,
  rerun: checkedLater,
  key: checkedLater,
  priority: checkedLater,
  headers: checkedLater,
  signal: checkedLater,
};
const CALLS = {
  queue: QUEUE,
  work: WORKER,
  configure: SETTINGS,
  request: REQUEST,
  waitForJob: { timeoutMs: integer(1, INT_MAX), signal: checkedLater },
  postpone: { scope: oneOf('job', 'key'), isUnstarted: checkedLater },
  watchJob: { timeoutMs: checkedLater, signal: checkedLater },
  close: { timeoutMs: between(0, Number.POSITIVE_INFINITY, '0 or more'), signal: checkedLater },
};

export function checkConcurrency(concurrency: unknown): void {
  check('worker', (value) => WORKER.concurrency(value, 'concurrency'), concurrency);
}

/** Throws `INVALID_CONFIG` for an unknown or invalid option. */
export function checkOptions(call: keyof typeof CALLS, options: unknown): void {
  check(call, table(CALLS[call]), options);
}
