/**
 * Sends records and adds jobs as part of a PostgreSQL transaction. A source delivers them after the commit.
 * @packageDocumentation
 */

import { ClientError } from '../../core/client/errors.ts';
import { type OnLoss, stringifyExact } from '../../core/client/exact-json.ts';
import { type JsonOptions, jsonOptions, lossHandler } from '../../core/client/json-options.ts';
import { check, editionRule, knownOptions, ofType } from '../../core/client/option-rules.ts';
import type { HeadersInput } from '../../core/client/producer/record.ts';
import { headersOf } from '../../core/client/producer/record-serializer.ts';
import { string, tagOf, text } from '../../core/client/serde.ts';
import type { Tracing } from '../../core/client/tracing.ts';
import { asError } from '../../core/platform/as-error.ts';
import { browserClock, browserRandom } from '../../core/platform/browser.ts';
import { type EditionOption, withEdition } from '../../core/platform/editions.ts';
import { uuidFrom } from '../../core/protocol/bytes/uuid.ts';
import { clamped } from '../../integrations/bullmq/jobs.ts';
import { prefixOf } from '../../integrations/bullmq/redis-options.ts';
import type { JobOptions } from '../../queues/client/adding/add-types.ts';
import { deduplicationOf } from '../../queues/client/adding/job-options.ts';
import type { JobPriority } from '../../queues/client/types.ts';
import type { Omissible } from '../../queues/client/unchecked-types.ts';
import { receiptKeyOf } from '../../queues/protocol/job-receipts.ts';
import { base64Of } from '../../values/base64.ts';
import type { BullMqOutbox, BullMqQueueOptions } from './bullmq-types.ts';
import { driverOf, type OutboxTransaction } from './drivers.ts';
import { Emitter, type Encoded } from './emitter.ts';
import {
  DEFAULT_PREFIX,
  DESTINATION_CHOICE,
  PREFIX_PATTERN,
  parseMessage,
  TABLE_PATTERN,
  TABLE_RULE,
} from './message.ts';

export type { BullMqJobOptions, BullMqKeepJobs, BullMqOutbox, BullMqQueueOptions } from './bullmq-types.ts';
export type { OutboxTransaction } from './drivers.ts';

/** The options of `outbox`. */
export interface OutboxOptions extends EditionOption {
  /**
   * The `outbox.table` of the source that delivers the messages. Without it, messages go to the write-ahead log. If no
   * source reads them there and `prefix` is not set, they go to the database's outbox table, if it has exactly one.
   * An edition requires `table` or `prefix`.
   */
  readonly table?: string;
  /** The `outbox.prefix` of the source that delivers messages from the write-ahead log. Default `odradek`. */
  readonly prefix?: string;
  /**
   * True rejects a call outside a transaction, whose message no rollback can undo, and false allows it. Default true.
   * Without an edition, such a call is rejected if `table` is set, and otherwise sent with a warning.
   */
  readonly requireTransaction?: boolean;
  /**
   * True rejects a message that no source would read from the write-ahead log, which aborts the transaction. That is the
   * default; without an edition, the call prints a warning. False skips the check, which saves the server about 1 ms per
   * message. A message in a table waits for its source, and is never rejected.
   */
  readonly requireSource?: boolean;
  /** `openTelemetry()` from `odradek/otel`. Consumers and workers then continue the caller's trace. */
  readonly tracing?: Tracing;
  /** What to do with a value that JSON would lose, as in `json()`. Warnings are printed to the console. */
  readonly json?: Pick<JsonOptions, 'onLoss'>;
}

/** A record for `Outbox.send`. */
export interface OutboxRecord {
  /** The topic, which must be in the source's `outbox.topics`. */
  readonly topic: string;
  /** The key. A number is written as its digits. */
  readonly key?: string | number | bigint | null | undefined;
  /** The value, which is written as JSON. A `Uint8Array` is written as it is, and null is a tombstone. */
  readonly value: unknown;
  /** The headers. Their names must be distinct, and their values must be text. */
  readonly headers?: HeadersInput | undefined;
}

/** Writes messages in one database transaction. Await each call before the commit. */
export interface Outbox {
  /**
   * Sends a record if the transaction commits.
   * @throws ClientError `INVALID_RECORD`, `INVALID_CONFIG` for `requireTransaction` or `requireSource`, or the error of the database driver
   */
  send(record: OutboxRecord): Promise<void>;
  /**
   * Adds a job if the transaction commits. The queue must be in the source's `outbox.queues`.
   * @throws ClientError `INVALID_RECORD`, `INVALID_CONFIG` for `requireTransaction` or `requireSource`, or the error of the database driver
   */
  add(queue: string, value: unknown, options?: JobOptions<JobPriority | number>): Promise<void>;
}

/** The result of `outbox`. A stub that needs only `send` and `add` can implement `Outbox`. */
export interface TransactionOutbox extends Outbox {
  /**
   * Like `add`, but tracks the job and returns a receipt. After the commit, `queue.waitForJob(receipt)` returns the
   * result of this job, even if its `jobId` is reused. If an unfinished job has that id, the receipt names that job.
   * Requires feature level 23.
   */
  addWithReceipt(
    queue: string,
    value: unknown,
    options?: Omit<JobOptions<JobPriority | number>, 'deduplication' | 'id' | 'deduplicationMs'>,
  ): Promise<string>;
  /** Returns the outbox of a BullMQ queue, given the arguments of its `new Queue`. It must be in the source's `outbox.queues`. */
  bullmq<Data = unknown>(queue: string, options?: BullMqQueueOptions): BullMqOutbox<Data>;
}

/** A `TransactionOutbox` that may lack the methods that an `Outbox` lacks. */
type StubbedOutbox = Outbox & Omissible<Omit<TransactionOutbox, keyof Outbox>>;

type Content = Pick<OutboxRecord, 'value' | 'headers'>;

/**
 * Returns the outbox of an open database transaction. It needs no connection to the cluster.
 *
 * ```ts
 * const messages = outbox(tx, { edition: 2027, table: 'odradek.outbox' });
 * await messages.send({ topic: 'orders', key: order.id, value: order });
 * await messages.add('emails', { to }, { delayMs: 60_000 });
 * ```
 * @throws ClientError `INVALID_CONFIG` for an invalid option, or for a pool if a transaction is required
 */
export function outbox<Box extends Outbox = TransactionOutbox>(
  transaction: OutboxTransaction,
  options?: OutboxOptions,
): NoInfer<Box>;
/** The signature that a stub or a mock must satisfy: it may return only an `Outbox`. Calls use the first signature. */
export function outbox<_Box extends Outbox = TransactionOutbox>(
  transaction: OutboxTransaction,
  options?: OutboxOptions,
): StubbedOutbox;
// TypeScript erases the type parameters of overloads when it checks a stub, so `Box` accepts any result there.
export function outbox(transaction: OutboxTransaction, options: OutboxOptions = {}): TransactionOutbox {
  const { table, prefix = DEFAULT_PREFIX, edition, tracing } = options;
  const { requireTransaction, requireSource } = withEdition(edition, 'outbox', options);
  if (!PREFIX_PATTERN.test(prefix))
    throw new ClientError(
      'INVALID_CONFIG',
      'outbox: prefix must consist of 1 to 100 letters, digits, dots, underscores and hyphens',
    );
  const rules = {
    table: ofType('string'),
    requireTransaction: ofType('boolean'),
    requireSource: ofType('boolean'),
    json: jsonOptions,
    edition: editionRule,
  };
  check('outbox', knownOptions(rules), options);
  const json = withEdition(edition, 'json', options.json);
  if (edition && (table ?? options.prefix) === undefined)
    throw new ClientError('INVALID_CONFIG', DESTINATION_CHOICE);
  if (table !== undefined && !TABLE_PATTERN.test(table))
    throw new ClientError('INVALID_CONFIG', `outbox: table: ${TABLE_RULE}`);
  const emitter = new Emitter(driverOf(transaction), {
    table,
    prefix,
    mayUseTable: options.prefix === undefined,
    requireTransaction: table === undefined ? requireTransaction : (requireTransaction ?? true),
    requireSource,
  });
  const tracer = tracing?.forClient('odradek-outbox');

  async function write<Message extends Content>(topic: string, message: Message): Promise<void> {
    const record = { topic, value: message.value, headers: message.headers ?? [] };
    const traced = tracer?.send([record], { delivered() {}, failed() {} });
    try {
      const { headers } = traced?.records[0] ?? record;
      await emitter.emit(encode({ ...message, headers }, lossHandler({ json }, topic)));
      traced?.delivery.delivered(0, topic, -1, -1, -1);
    } catch (error) {
      traced?.delivery.failed(0, asError(error));
      throw error;
    }
  }

  async function add(
    queue: string,
    value: unknown,
    options?: JobOptions<JobPriority | number>,
    receipt?: string,
  ): Promise<void> {
    // The message keeps the flat fields, which the sources of all releases read.
    const flat = options?.deduplication === undefined ? undefined : deduplicationOf(options);
    const fields = flat && { deduplication: undefined, id: flat.id, deduplicationMs: flat.ms };
    await write(queue, { ...options, ...fields, queue, value, receipt });
  }

  return {
    send: (record) => write(record?.topic, { ...record }),
    add: (queue, value, options) => add(queue, value, options),
    async addWithReceipt(queue, value, options) {
      const receipt = uuidFrom(browserRandom.bytes(16));
      await add(queue, value, options, receipt);
      return receiptKeyOf(receipt);
    },
    bullmq: (queue, queueOptions = {}) => ({
      async add(name, data, options) {
        const prefix = prefixOf(queueOptions as Parameters<typeof prefixOf>[0]);
        const merged = { ...queueOptions.defaultJobOptions, ...options, jobId: options?.jobId };
        const opts = asRecord(() => JSON.parse(JSON.stringify(merged, finite)));
        // BullMQ's workers expect the JSON of `JSON.stringify`, with its losses.
        const value = asRecord(() => JSON.parse(JSON.stringify(data === undefined ? {} : data)));
        await write(queue, {
          queue,
          bullmq: { name, prefix, timestamp: browserClock.wallMs(), opts },
          value,
        });
      },
    }),
  };
}

/** JSON would turn `attempts: Infinity` and `delay: NaN` into null, which means the default. */
function finite(name: string, value: unknown): unknown {
  if (Number.isNaN(value)) throw new TypeError(`the option ${name} is NaN`);
  return typeof value === 'number' && !Number.isFinite(value) ? clamped(value) : value;
}

function encode({ value, headers: given = [], ...fields }: Content, onLoss: OnLoss): Encoded {
  const json = asRecord(() => {
    const list = headersOf(given);
    const headers = Object.fromEntries(list.map((header) => [header.key, text(header.value)]));
    if (Object.keys(headers).length < list.length)
      throw new TypeError('the names of headers must be distinct');
    const content =
      tagOf(value) === '[object Uint8Array]' ? { valueBase64: base64Of(value as Uint8Array) } : { value };
    // An option such as `delayMs: NaN` must not become null, and a value is checked as a whole, as in `json()`.
    stringifyExact(fields, lossHandler({ json: { onLoss: 'throw' } }, ''));
    if ('value' in content && value !== undefined) stringifyExact(value, onLoss);
    return stringifyExact({ ...fields, ...content, headers });
  });
  return (isAscii) =>
    asRecord(() => {
      const bytes = string.serialize(isAscii ? escaped(json) : json, '');
      // Fail while the caller can still roll back, instead of leaving a dead letter.
      parseMessage(bytes);
      return base64Of(bytes);
    });
}

function asRecord<T>(encoding: () => T): T {
  try {
    return encoding();
  } catch (cause) {
    throw new ClientError('INVALID_RECORD', `outbox: ${asError(cause).message}`, { cause });
  }
}

/** A text column accepts ASCII in every database encoding. */
const escaped = (json: string): string =>
  json.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
