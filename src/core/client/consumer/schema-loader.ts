/**
 * Prepares the deserializers for a consumer's next record, which usually means loading a schema. That happens in the
 * background, so that a slow registry delays neither the timeout of a poll, nor a rebalance, nor `close`.
 */

import { sleep } from '../../platform/time/retry.ts';
import type { RecordData } from '../../protocol/records/record-decoder.ts';
import { retryDelayMs } from '../cluster/backoff.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { DeserializationError } from '../errors.ts';
import type { Deserializer } from '../serde.ts';
import type { TopicPartition } from '../topic-partition.ts';

export type RecordPart = 'key' | 'value';
type Deserializers = Readonly<Record<RecordPart, Deserializer<unknown>>>;

/** A load that is in flight, is waiting for its retry, or has failed with `error`. */
interface Load {
  readonly record: RecordData;
  error?: DeserializationError;
}

export class SchemaLoader {
  readonly #cluster: Cluster;
  readonly #deserializers: Deserializers;
  readonly #retries: boolean;
  readonly #onChange: () => void;
  #load: Load | undefined;
  #failures = 0;

  constructor(cluster: Cluster, deserializers: Deserializers, retries: boolean, onChange: () => void) {
    this.#cluster = cluster;
    this.#deserializers = deserializers;
    this.#retries = retries;
    this.#onChange = onChange;
  }

  /**
   * Returns whether a record can be deserialized now. If not, `onChange` is called when it is time to ask again.
   *
   * @throws DeserializationError once for each failed load that is not retried
   */
  isReady(at: TopicPartition, record: RecordData): boolean {
    const load = this.#load;
    if (load?.record !== record)
      return this.#prepare(at, record, 'key') && this.#prepare(at, record, 'value');
    if (!load.error) return false;
    this.#load = undefined;
    throw load.error;
  }

  #prepare(at: TopicPartition, record: RecordData, part: RecordPart): boolean {
    const data = record[part];
    try {
      const loading = data && this.#deserializers[part].prepareFor?.(data, at.topic, record.headers);
      if (loading) void this.#follow(loading, at, record, part);
      return !loading;
    } catch (cause) {
      throw undeserializable(at, record, part, cause);
    }
  }

  async #follow(
    loading: Promise<unknown>,
    at: TopicPartition,
    record: RecordData,
    part: RecordPart,
  ): Promise<void> {
    const { timers } = this.#cluster.runtime;
    const load: Load = { record };
    this.#load = load;
    let failure: DeserializationError | undefined;
    try {
      await loading;
      this.#failures = 0;
    } catch (cause) {
      const error = undeserializable(at, record, part, cause, Object(cause).retriable !== false);
      if (error.retriable && this.#retries) await this.#backOff(error);
      else failure = error;
    }
    // The poll that has started the load begins to wait only a few microtasks later, and would miss an earlier call.
    timers.soon(() => {
      if (failure) load.error = failure;
      else if (this.#load === load) this.#load = undefined;
      this.#onChange();
    });
  }

  async #backOff(error: DeserializationError): Promise<void> {
    const cluster = this.#cluster;
    if (cluster.closed) return;
    const { timers, random, warnings } = cluster.runtime;
    const { topic, partition } = error;
    const failures = ++this.#failures;
    if (failures === 1)
      warnings.warn({ topic, err: error }, 'The consumer cannot load a schema, and keeps trying');
    cluster.noteRetry('call', error, failures, { topic, partition });
    await sleep(timers, retryDelayMs(cluster.limits, failures, random));
  }
}

export function undeserializable(
  { topic, partition }: TopicPartition,
  record: RecordData,
  part: RecordPart,
  cause: unknown,
  retriable = false,
): DeserializationError {
  const data = { ...record, topic, partition, nextOffset: record.offset + 1, part, batch: null };
  return new DeserializationError(data, cause, retriable);
}
