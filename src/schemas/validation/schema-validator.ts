/**
 * Enforces `confluent.key.schema.validation` and `confluent.value.schema.validation` on produced batches.
 *
 * Ids that the registry has in memory pass at once. Any other id may have been registered a moment ago on another node,
 * so its batch waits until the registry has caught up. Later batches of that connection for that partition wait behind
 * it, which keeps their order; other connections and partitions do not wait.
 */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { asError } from '../../core/platform/as-error.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Meter, Timers } from '../../core/platform/ports.ts';
import type { Decompressor } from '../../core/protocol/codecs/decompression.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { RecordBatchError, readBatchHeader } from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { BROKER_METRICS } from '../../core/server/apis/metrics.ts';
import type { RequestContext } from '../../core/server/apis/request-context.ts';
import {
  type DecompressionLimiter,
  sharedOnce,
} from '../../core/server/apis/validation/decompression-limiter.ts';
import { findSchemaIdFault, type IsRegistered } from './schema-ids.ts';

/** The broker's interface to the schema registry. */
export interface SchemaDirectory {
  /** Runs the check of one batch against the schemas in memory. It may throw if the lookups take too much work. */
  inMemory<Result>(check: (isRegistered: IsRegistered) => Result): Result;
  /** Resolves once every schema that was registered before the call is in memory. */
  refresh(): Promise<void>;
}

export interface ProducedBatch {
  readonly topic: TopicImage;
  readonly partition: number;
  readonly bytes: Uint8Array | undefined;
  readonly caller: RequestContext['caller'];
  /** The decompressor shared by all batches of the request. */
  readonly decompressor: Decompressor;
}

/**
 * The validation result passed to the log with a batch. The log runs its own checks before it applies
 * `rejection`, so that a corrupt batch is reported as corrupt.
 */
export interface ValidationResult {
  readonly decompressor: Decompressor;
  readonly rejection?: KafkaError | undefined;
}

export interface SchemaValidatorOptions {
  readonly timers: Timers;
  readonly meter?: Meter | undefined;
  readonly decompression: Pick<DecompressionLimiter, 'forRequest'>;
}

interface Verdict extends ValidationResult {
  readonly reason?: 'missing_id' | 'unknown_id' | 'unavailable';
}

/** The reason why the schema registry could not load the latest schemas, or undefined if it succeeded. */
type Outage = string | undefined;

const REFRESH_MS_MAX = 3_000;

const NOT_STARTED: SchemaDirectory = {
  inMemory: (check) => check(() => false),
  refresh: () => Promise.reject(new Error('it does not run on this node')),
};

export class SchemaValidator {
  /** The source of registered schemas. The schema registry sets this field when it starts. */
  directory: SchemaDirectory = NOT_STARTED;
  readonly #options: SchemaValidatorOptions;
  /**
   * For each connection and partition, a promise that resolves once the last batch waiting for the registry
   * has been passed to the log.
   */
  readonly #queues = new Map<ProducedBatch['caller'], Map<string, Promise<Outage>>>();
  /**
   * Maps a request's decompressor to a second one with a fresh budget. A batch that waited for the registry
   * must be decompressed again, so its request gets exactly one additional budget.
   */
  readonly #secondBudgets = new WeakMap<Decompressor, Decompressor>();
  #lastRefresh: Promise<unknown> = Promise.resolve();
  #nextRefresh: Promise<Outage> | undefined;

  constructor(options: SchemaValidatorOptions) {
    this.#options = options;
  }

  /**
   * True if a batch must go through `admit`: its topic validates schemas, or its connection has batches
   * waiting for the registry.
   */
  concerns({ config }: TopicImage, caller: ProducedBatch['caller']): boolean {
    return config.schemaValidation !== undefined || this.#queues.has(caller);
  }

  /** Validates a batch and calls `append` exactly once, either immediately or after earlier waiting batches. */
  admit<Result>(
    batch: ProducedBatch,
    append: (admission: ValidationResult) => Result | Promise<Result>,
  ): Result | Promise<Result> {
    const { caller, topic, partition } = batch;
    const key = `${topic.id} ${partition}`;
    const ahead = this.#queues.get(caller)?.get(key);
    if (!ahead) {
      const verdict = this.#validate(batch, batch.decompressor);
      if (verdict.reason !== 'unknown_id') return append(this.#counted(verdict));
    }
    const queues = this.#queues.get(caller) ?? new Map<string, Promise<Outage>>();
    const handedOver = this.#wait(batch, ahead).then(({ verdict, outage }) => {
      if (queues.get(key) === turn) queues.delete(key);
      if (queues.size === 0) this.#queues.delete(caller);
      return { outage, result: append(this.#counted(verdict)) };
    });
    const turn: Promise<Outage> = handedOver.then(
      ({ outage }) => outage,
      () => undefined, // the request fails with the error
    );
    this.#queues.set(caller, queues.set(key, turn));
    return handedOver.then(({ result }) => result);
  }

  async #wait(
    batch: ProducedBatch,
    ahead: Promise<Outage> | undefined,
  ): Promise<{ verdict: Verdict; outage?: Outage }> {
    // Wait for the connection's previous batch for this partition. If it was rejected because the registry is
    // unavailable, reject this batch too, or it would be appended before the producer's retry of that batch.
    let outage = await ahead;
    if (ahead && outage === undefined) {
      const verdict = this.#validate(batch, batch.decompressor);
      if (verdict.reason !== 'unknown_id') return { verdict };
      return this.#wait(batch, undefined);
    }
    outage ??= await this.#refresh();
    const decompressor =
      this.#secondBudgets.get(batch.decompressor) ?? this.#options.decompression.forRequest();
    this.#secondBudgets.set(batch.decompressor, decompressor);
    return {
      outage,
      verdict: outage === undefined ? this.#validate(batch, decompressor) : unavailable(outage, decompressor),
    };
  }

  #validate({ topic, bytes }: ProducedBatch, budget: Decompressor): Verdict {
    const validation = topic.config.schemaValidation;
    if (!validation || !bytes) return { decompressor: budget };
    const decompressor = sharedOnce(budget);
    try {
      const cursor = new RecordCursor(bytes, readBatchHeader(bytes), decompressor);
      const fault = this.directory.inMemory((isRegistered) =>
        findSchemaIdFault(cursor, topic.name, validation, isRegistered),
      );
      return fault ? { decompressor, reason: fault.reason, rejection: fault.error } : { decompressor };
    } catch (error) {
      if (error instanceof KafkaError) return { decompressor, rejection: error };
      if (error instanceof RecordBatchError)
        return {
          decompressor,
          rejection: new KafkaError('INVALID_RECORD', `the batch is malformed: ${error.message}`),
        };
      return unavailable(asError(error).message, decompressor);
    }
  }

  #counted(verdict: Verdict): ValidationResult {
    const { meter = silentMeter } = this.#options;
    if (verdict.reason) meter.counter(BROKER_METRICS.schemaRejections, verdict.reason).add();
    return verdict;
  }

  /**
   * Loads the latest schemas from the registry. A refresh that is already running could miss a schema that
   * was registered after it began, so callers wait for the next refresh, which they all share.
   */
  #refresh(): Promise<Outage> {
    const { timers } = this.#options;
    this.#nextRefresh ??= this.#lastRefresh.then(() => {
      this.#nextRefresh = undefined;
      return new Promise<Outage>((resolve) => {
        const timer = timers.set(REFRESH_MS_MAX, () =>
          resolve(`it did not catch up within ${REFRESH_MS_MAX} ms`),
        );
        const finish = (outage: Outage): void => {
          timers.clear(timer);
          resolve(outage);
        };
        this.directory.refresh().then(
          () => finish(undefined),
          (error: unknown) => finish(asError(error).message),
        );
      });
    });
    this.#lastRefresh = this.#nextRefresh;
    return this.#nextRefresh;
  }
}

/**
 * Builds the rejection for an unavailable schema registry. It uses NOT_ENOUGH_REPLICAS, because every
 * producer retries that error and knows that nothing was written.
 */
const unavailable = (outage: string, decompressor: Decompressor): Verdict => ({
  decompressor,
  reason: 'unavailable',
  rejection: new KafkaError(
    'NOT_ENOUGH_REPLICAS',
    `schema ids cannot be validated while the schema registry is unavailable (${outage}); retry later`,
  ),
});
