/** Validates the options of queues and workers, so that a mistake fails at the call that contains it. */

import { nearest } from '../../platform/text/nearest.ts';
import { ClientError } from '../errors.ts';
import { shown } from '../limits.ts';
import type { Serde } from '../serde.ts';
import type { QueueOptions, QueueSettings, RequestOptions, WorkerOptions } from './types.ts';

/** Throws if the option at `path` is invalid. */
type Rule = (value: unknown, path: string) => void;
type Rules<T> = { readonly [Name in keyof Required<T>]: Rule };

const DAY_MS = 86_400_000;
const INT_MAX = 2 ** 31 - 1;
/** BullMQ's option names that do not resemble ours. */
const EQUIVALENTS = new Map([
  ['limiter', 'rateLimit'],
  ['max', 'jobs'],
  ['duration', 'intervalMs'],
]);

const rule =
  (expected: string, accepts: (value: unknown) => boolean): Rule =>
  (value, path) => {
    if (!accepts(value))
      throw new ClientError('INVALID_CONFIG', `${path} must be ${expected}, not ${shown(value)}`);
  };
const isWithin = (value: unknown, min: number, max: number) =>
  typeof value === 'number' && value >= min && value <= max;
const integer = (min: number, max: number) =>
  rule(`an integer from ${min} to ${max}`, (value) => Number.isInteger(value) && isWithin(value, min, max));
const oneOf = (...values: unknown[]) =>
  rule(values.map(shown).join(' or '), (value) => values.includes(value));
const serde = rule('a serde, such as string or json()', (value) => {
  const { serialize, deserialize } = Object(value) as Partial<Serde<unknown>>;
  return typeof serialize === 'function' && typeof deserialize === 'function';
});
const checkedByAdd: Rule = () => {};

const object =
  (rules: Readonly<Record<string, Rule>>, required: readonly string[] = []): Rule =>
  (value, path) => {
    const names = Object.keys(rules);
    rule(`{ ${names.join(', ')} }`, () => typeof value === 'object' && value !== null)(value, path);
    const given = value as Readonly<Record<string, unknown>>;
    for (const name of Object.keys(given)) {
      if (names.includes(name) || given[name] === undefined) continue;
      const hint = Object.hasOwn(WORKER, name)
        ? 'pass it to work()'
        : `did you mean ${EQUIVALENTS.get(name) ?? nearest(name, names)}?`;
      throw new ClientError('INVALID_CONFIG', `${path}.${name} is unknown; ${hint}`);
    }
    for (const name of names)
      if (given[name] !== undefined || required.includes(name)) rules[name]?.(given[name], `${path}.${name}`);
  };

const rateLimit = object({ jobs: integer(1, INT_MAX), intervalMs: integer(100, 7 * DAY_MS) }, [
  'jobs',
  'intervalMs',
]);
const SETTINGS: Rules<QueueSettings> = {
  attempts: integer(1, 10_000),
  backoff: object(
    {
      type: oneOf('fixed', 'exponential'),
      delayMs: integer(0, 365 * DAY_MS),
      delayMsMax: integer(0, 365 * DAY_MS),
      jitter: rule('a number from 0 to 1', (value) => isWithin(value, 0, 1)),
    },
    ['type', 'delayMs'],
  ),
  orderBy: oneOf('key', 'none'),
  rateLimit: (value, path) => value === null || rateLimit(value, path),
  lockDurationMs: integer(1_000, 3_600_000),
};
const WORKER: Rules<WorkerOptions> = {
  ...SETTINGS,
  concurrency: integer(1, 10_000),
  timeoutMs: integer(1, INT_MAX),
};
const QUEUE: Rules<QueueOptions> = {
  value: serde,
  result: serde,
  partitions: integer(1, INT_MAX),
  replicationFactor: integer(1, 32_767),
};
const REQUEST: Rules<RequestOptions> = {
  timeoutMs: integer(1, INT_MAX),
  key: checkedByAdd,
  priority: checkedByAdd,
  headers: checkedByAdd,
  signal: checkedByAdd,
};
const CALLS = {
  queue: QUEUE,
  work: WORKER,
  configure: SETTINGS,
  request: REQUEST,
  close: { timeoutMs: rule('0 or more', (value) => isWithin(value, 0, Number.POSITIVE_INFINITY)) },
};

/** Throws `INVALID_CONFIG` for an unknown or invalid option. */
export function checkOptions(call: keyof typeof CALLS, options: unknown): void {
  object(CALLS[call])(options, `${call}: options`);
}
