import { LogRateLimiter } from '../../../platform/logging/log-rate-limiter.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter } from '../../../platform/ports.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { codeOf, ERROR_CODE, errorDefinition } from '../../../protocol/errors/errors.ts';
import type { Schema } from '../../../protocol/schema.ts';
import { principalText } from '../../../security/principal.ts';
import { BROKER_METRICS } from '../metrics.ts';
import { isPeer, type RequestContext } from '../request-context.ts';
import { loggable } from './loggable.ts';

/** The request and response fields that identify the rejected resource in a log line. */
const ID_KEYS = [
  ...['topic', 'topicName', 'name', 'topicId', 'partition', 'partitionIndex', 'partitionId', 'index'],
  ...[
    'groupId',
    'memberId',
    'key',
    'resourceName',
    'brokerId',
    'brokerEpoch',
    'replicaId',
    'transactionalId',
  ],
  ...['producerId', 'producerEpoch', 'sessionId', 'errorMessage'],
];

/** These errors are a normal part of every classic group rebalance (KIP-394), so they are logged at `debug`. */
const REBALANCE_ERRORS: ReadonlySet<string> = new Set(['MEMBER_ID_REQUIRED', 'REBALANCE_IN_PROGRESS']);

const REJECTED = 'Rejected a request';

type Fields = Readonly<Record<string, unknown>>;

/** Returns whether a line that an end user has caused may be logged, or undefined if the caller is a service. */
export type EndUserLines = (from: RequestContext, message: string) => boolean | undefined;

export interface RejectionsOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly endUserLines?: EndUserLines;
}

/**
 * Logs and counts every full or partial rejection of a request. It scans responses for error codes, so that
 * no handler can forget to report one. The log lines are rate-limited.
 */
export class Rejections {
  readonly #options: RejectionsOptions;
  readonly #meter: Meter;
  readonly #lines = new LogRateLimiter();

  constructor(options: RejectionsOptions) {
    this.#options = options;
    this.#meter = options.meter ?? silentMeter;
  }

  /** Reports the errors in a response that is about to be sent. */
  inResponse(api: string, request: unknown, response: unknown, from: RequestContext): void {
    if (isObject(response))
      search(response, [], (errorCode, rejected) => this.#report(api, request, errorCode, rejected, from));
  }

  /** Reports a request that was rejected as a whole. */
  thrown(api: string, request: unknown, error: unknown, from: RequestContext): void {
    const errorCode = codeOf(error);
    // UNKNOWN_SERVER_ERROR indicates a bug, not a rejection. The transport logs its stack trace.
    if (errorCode === ERROR_CODE.UNKNOWN_SERVER_ERROR) return;
    const errorMessage = error instanceof Error ? error.message : null;
    this.#report(api, request, errorCode, () => ({ errorMessage }), from);
  }

  #report(
    api: string,
    request: unknown,
    errorCode: number,
    rejected: () => Fields,
    from: RequestContext,
  ): void {
    const { name: error, action } = errorDefinition(errorCode);
    this.#meter.counter(BROKER_METRICS.rejections, api, error).add();
    const { clock, endUserLines } = this.#options;
    // End users have their own allowance, so that they cannot crowd out the lines of services.
    const isAdmitted = endUserLines?.(from, REJECTED);
    if (isAdmitted === false) return;
    const suppressed = isAdmitted ? 0 : this.#lines.admit(`${api} ${error}`, clock.monotonicMs());
    if (suppressed === undefined) return;
    const requested = isObject(request) ? idsOf(request) : {};
    const { clientId, caller } = from;
    const principal = principalText(caller.principal);
    const ids = loggable({ ...requested, ...idsOf(rejected()), principal, clientId, remote: caller.remote });
    // After a restart or an election, nodes briefly send requests to the wrong controller or leader. These
    // rejections are expected, so they are logged at `debug`. The requesting node logs those that persist.
    const isDiscovery = isPeer(from) && (action === 'refresh-metadata' || action === 'retry');
    // Kafka's clients describe this error only with "see the broker logs", so it must show at the level `warn` too.
    const level =
      error === 'INVALID_REQUEST' && from.caller.encoding === 'kafka' && !isAdmitted ? 'warn' : 'info';
    this.#options.logger[isDiscovery || REBALANCE_ERRORS.has(error) ? 'debug' : level](
      { api, error, ...ids, ...(suppressed > 0 && { suppressed }) },
      REJECTED,
    );
  }
}

/**
 * Returns a test of whether `inResponse` would find an error in a response. It visits only the lists whose items can
 * have an error code, and allocates nothing.
 */
export function errorDetector(schema: Schema<unknown>): (response: unknown) => boolean {
  const lists = errorListsOf(schema) ?? [];
  return (response) => hasError(response, lists);
}

interface ErrorList {
  readonly field: string;
  readonly inner: readonly ErrorList[];
}

/** Returns undefined if no value of the schema can hold an error code. */
function errorListsOf({ shape }: Schema<unknown>): ErrorList[] | undefined {
  if (shape.kind !== 'struct') return undefined;
  const lists = shape.fields.flatMap(([field, { shape }]) => {
    const inner = shape.kind === 'array' ? errorListsOf(shape.element) : undefined;
    return inner ? [{ field, inner }] : [];
  });
  return lists.length > 0 || shape.fields.some(([name]) => name === 'errorCode') ? lists : undefined;
}

function hasError(node: unknown, lists: readonly ErrorList[]): boolean {
  if (!isObject(node)) return false;
  if (node.errorCode) return true;
  for (const { field, inner } of lists) {
    const items = node[field];
    if (Array.isArray(items)) for (const item of items) if (hasError(item, inner)) return true;
  }
  return false;
}

/**
 * Finds every nested object with an error code. The ids of its enclosing objects, such as a partition's
 * topic, are collected lazily, only if the error is logged.
 */
function search(
  node: Fields,
  path: Fields[],
  found: (errorCode: number, rejected: () => Fields) => void,
): void {
  const { errorCode } = node;
  if (typeof errorCode === 'number' && errorCode !== ERROR_CODE.NONE)
    found(errorCode, () => Object.assign({}, ...path.map(idsOf), node));
  path.push(node);
  for (const key in node) {
    const value = node[key];
    if (!Array.isArray(value)) continue;
    for (const item of value) {
      // All items of a list are of one kind, so the first one shows whether any can have an error code.
      if (!isObject(item) || item instanceof Uint8Array) break;
      search(item, path, found);
    }
  }
  path.pop();
}

function idsOf(node: Fields): Fields {
  const ids: Record<string, unknown> = {};
  for (const key of ID_KEYS) {
    const value = node[key];
    const isSet =
      typeof value === 'string'
        ? value !== '' && value !== ZERO_UUID
        : typeof value === 'number' && value >= 0;
    if (isSet) ids[key] = value;
  }
  return ids;
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}
