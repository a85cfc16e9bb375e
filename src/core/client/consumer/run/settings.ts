/** Checks the options of `consumer.run`, and fills in the defaults. */

import { backoffMs } from '../../../platform/time/retry.ts';
import { BACKOFF_RULES, type Backoff } from '../../backoff-option.ts';
import { ClientError } from '../../errors.ts';
import { check, checkedLater, integer, object, oneOf, type Rules, rule } from '../../option-rules.ts';
import type { BatchOptions, RunOptions, RunTransactionOptions } from './types.ts';

export interface AnyRunOptions extends RunOptions {
  readonly batch?: BatchOptions;
  readonly transaction?: RunTransactionOptions<never, never>;
}

/** The first argument of `run` or of `pipeTo`, which is not checked yet. */
export type RunTarget = { readonly handler: unknown } | { readonly sink: unknown };

export interface RunSettings {
  readonly concurrency: number;
  readonly orderBy: NonNullable<RunOptions['orderBy']>;
  readonly attempts: number;
  readonly backoff: Backoff;
  readonly deadLetterTopic: string | undefined;
  readonly batch: Required<BatchOptions> | undefined;
  readonly transaction: RunTransactionOptions<never, never> | undefined;
}

export const TIMER_MS_MAX = 2 ** 31 - 1;
/** The defaults of retries are those of queues. */
const RETRY = { attempts: 5, delayMs: 1_000, delayMsMax: 3_600_000, jitter: 0.2 };
const BATCH_SIZE = 500;

const topicName = rule('a topic name', (name) => typeof name === 'string' && /^[\w.-]{1,249}$/.test(name));

const RULES: Rules<AnyRunOptions> = {
  concurrency: integer(1),
  orderBy: oneOf('partition', 'key', 'none'),
  attempts: rule(
    'a positive integer or Infinity',
    (count: number) => count === Number.POSITIVE_INFINITY || (Number.isInteger(count) && count > 0),
  ),
  backoff: object(BACKOFF_RULES, { required: ['type', 'delayMs'] }),
  deadLetterTopic: topicName,
  batch: object({ size: integer(1), waitMs: integer(0, TIMER_MS_MAX) } satisfies Rules<BatchOptions>),
  transaction: object({
    key: checkedLater,
    value: checkedLater,
    compression: checkedLater,
    transactionalId: checkedLater,
    transactionTimeoutMs: checkedLater,
  } satisfies Rules<RunTransactionOptions>),
};

const OTHER_OPTIONS: Readonly<Record<string, string>> = {
  partitionsConsumedConcurrently: 'write concurrency',
  autoCommit: 'pass it to client.consumer()',
  retry: 'write attempts and backoff',
  retries: 'write attempts',
};

const invalid = (message: string): ClientError => new ClientError('INVALID_CONFIG', `run: ${message}`);

/** @throws ClientError `INVALID_CONFIG` for an invalid option */
export function runSettings(options: AnyRunOptions): RunSettings {
  const unknown = (name: string) =>
    Object.hasOwn(OTHER_OPTIONS, name) ? `${name} is unknown; ${OTHER_OPTIONS[name]}` : undefined;
  check('run', object(RULES, { namesIn: Object.keys, unknown }), options);
  const { concurrency = 1, orderBy = 'partition', deadLetterTopic, batch, transaction } = options;
  const { attempts = options.backoff || deadLetterTopic ? RETRY.attempts : 1 } = options;
  if (batch && orderBy !== 'partition') throw invalid('a batch belongs to one partition, so remove orderBy');
  return {
    concurrency,
    orderBy,
    attempts,
    backoff: options.backoff ?? { type: 'exponential', delayMs: RETRY.delayMs },
    deadLetterTopic,
    batch: batch && { size: batch.size ?? BATCH_SIZE, waitMs: batch.waitMs ?? 0 },
    transaction,
  };
}

/** Returns the delay after a number of failed attempts. `chance` is a random number from 0 to 1. */
export function retryDelayMs(backoff: Backoff, failures: number, chance: number): number {
  const { type, delayMs, delayMsMax = Math.max(delayMs, RETRY.delayMsMax), jitter = RETRY.jitter } = backoff;
  return Math.ceil(backoffMs(type === 'fixed' ? 1 : failures, delayMs, delayMsMax) * (1 + jitter * chance));
}
