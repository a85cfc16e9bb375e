/** Collects what one handler call sends through `tx`. Records are serialized and copied at once, and written later. */

import { asError } from '../../../platform/as-error.ts';
import type { ClientRuntime } from '../../cluster/rpc.ts';
import { ClientError } from '../../errors.ts';
import type { Delivery } from '../../producer/accumulator.ts';
import type { ProducerRecord } from '../../producer/record.ts';
import {
  copied,
  type EarlyBytes,
  type HeldRecord,
  isSerialized,
  type RecordSerializer,
  recordError,
  recordsError,
  type SerializedRecord,
} from '../../producer/record-serializer.ts';
import { bounded } from '../../waiting.ts';
import type { RunTransaction } from './types.ts';

type AnyRecord = ProducerRecord<unknown, unknown>;

export type OutputRecord = SerializedRecord &
  Pick<AnyRecord, 'partition' | 'timestamp' | 'expectedEndOffset'>;

type Waiting = HeldRecord<unknown, unknown> & { readonly topic: string; readonly timestamp: number };

const UNOBSERVED: Delivery = { delivered: () => {}, failed: () => {} };
const ADDED = Promise.resolve();

export class CallOutput {
  readonly tx: RunTransaction<unknown, unknown> = {
    send: (record, options) => bounded({ runtime: this.#runtime }, options, () => this.#add([record])),
    sendMany: (records, options) => bounded({ runtime: this.#runtime }, options, () => this.#add(records)),
  };
  readonly #runtime: ClientRuntime;
  readonly #serializer: RecordSerializer<unknown, unknown>;
  #records: OutputRecord[] = [];
  /** Set while records wait for their serializer to load, for example a schema. It never rejects. */
  #loading: Promise<void> | undefined;
  #failure: Error | undefined;
  #hasEnded = false;

  constructor(runtime: ClientRuntime, serializer: RecordSerializer<unknown, unknown>) {
    this.#runtime = runtime;
    this.#serializer = serializer;
  }

  /** Removes and returns the serialized records. */
  take(): OutputRecord[] {
    return this.#records.splice(0);
  }

  /** Rejects later sends. Resolves once the earlier ones are serialized, with the first error if one has failed. */
  async end(): Promise<Error | undefined> {
    this.#hasEnded = true;
    await this.#loading;
    return this.#failure;
  }

  #add(records: readonly AnyRecord[]): Promise<void> {
    if (this.#hasEnded)
      return Promise.reject(
        new ClientError('INVALID_STATE', 'the transaction has ended; await every call inside the handler'),
      );
    try {
      const traced = this.#checked(records);
      if (this.#loading || traced.some(({ topic }) => this.#serializer.prepare(topic)))
        return this.#addLater(traced.map((record) => this.#hold(record)));
      for (const record of traced) this.#serialize(record);
      return ADDED;
    } catch (error) {
      this.#failure ??= serializationError(error);
      const rejected = Promise.reject(serializationError(error));
      // The attempt reports the failure of a send that the handler does not await.
      rejected.catch(() => {});
      return rejected;
    }
  }

  #checked(records: readonly AnyRecord[]): readonly AnyRecord[] {
    const problem = recordsError(records) ?? records.map(recordError).find(Boolean);
    if (problem) throw problem;
    if (records.some(isSerialized))
      throw new ClientError(
        'INVALID_STATE',
        'a job cannot join the transaction of run; use poll and producer.transaction, or add it with a jobId',
      );
    const traced = this.#runtime.tracer?.send(records, UNOBSERVED);
    traced?.records.forEach(({ topic, partition = -1 }, i) => {
      traced.delivery.delivered(i, topic, partition, -1, -1);
    });
    return traced?.records ?? records;
  }

  #hold(record: AnyRecord): Waiting {
    const { topic, timestamp = this.#runtime.clock.wallMs() } = record;
    return { ...this.#serializer.hold(record), topic, timestamp };
  }

  #addLater(records: readonly Waiting[]): Promise<void> {
    const before = this.#loading;
    const add = async () => {
      await before;
      for (const { topic, timestamp, source, early } of records) {
        const prepare = () => this.#serializer.prepare(topic);
        for (let left = prepare(); left; left = prepare()) await left;
        this.#serialize({ ...source(), timestamp }, early);
      }
    };
    const added = add().catch((error: unknown) => {
      this.#failure ??= serializationError(error);
      throw serializationError(error);
    });
    const settle = () => {
      if (this.#loading === loading) this.#loading = undefined;
    };
    const loading = added.then(settle, settle);
    this.#loading = loading;
    return added;
  }

  #serialize(record: AnyRecord, early?: EarlyBytes): void {
    const { topic, partition, expectedEndOffset, timestamp = this.#runtime.clock.wallMs() } = record;
    const { key, value, headers = [] } = this.#serializer.serialize(record, timestamp, early);
    this.#records.push({
      topic,
      timestamp,
      ...(partition !== undefined && { partition }),
      ...(expectedEndOffset !== undefined && { expectedEndOffset }),
      key: key && new Uint8Array(key),
      value: value && new Uint8Array(value),
      serializedHeaders: headers.map(copied),
    });
  }
}

const serializationError = (cause: unknown): ClientError =>
  cause instanceof ClientError
    ? cause
    : new ClientError('SERIALIZATION_FAILED', `a record cannot be serialized: ${asError(cause).message}`, {
        cause,
      });
