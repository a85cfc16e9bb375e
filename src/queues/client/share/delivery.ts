/** A record that a share group member has acquired, from the fetch until its outcome is known. */

import { ClientError, DeserializationError } from '../../../core/client/errors.ts';
import type {
  OpenTransaction,
  TransactionParticipant,
} from '../../../core/client/producer/transactional-producer.ts';
import type { Deserializer } from '../../../core/client/serde.ts';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';

/** A partition that is assigned to the member. */
export interface SharePartition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  /** Partitions with a lower number are served first. */
  readonly priority: number;
}

export const isSamePartition = (a: SharePartition, b: SharePartition): boolean =>
  a.topicId === b.topicId && a.partition === b.partition;

/** The records of one partition that the member holds on one leader. */
export interface HeldPartition extends SharePartition {
  topicId: string;
  /** True from a reset of the cluster until the topic has been looked up by its name. */
  isUnbound?: boolean;
  /** True if the leader served the keys in turn at the latest delivery. */
  isFair?: boolean;
  readonly deliveries: Map<number, Delivery>;
  /** With leases, this changes when the partition gets a new leader. */
  locks: {
    readonly hasLeases: boolean;
    isExclusive(delivery: Delivery, nowMs: number): boolean;
    acknowledge(delivery: Delivery): void;
    /** Resolves once the leader has renewed the lock or, given a transaction, added the record to it. */
    confirm(delivery: Delivery, transaction?: OpenTransaction): Promise<void>;
  };
}

export class Delivery {
  readonly source: HeldPartition;
  /** A worker replaces it if the tracked job has newer content. */
  record: RecordData;
  readonly deliveryCount: number;
  /** With -1, a leader restores the lease only if it has stored it. */
  leaderEpoch: number;
  /** The earliest time at which the lock can expire on the leader, on the monotonic real-time clock. */
  expiresAtMs: number;
  /** `queued` and `sent` describe the acknowledgement. With leases, one that fails is queued again. */
  state: 'held' | 'queued' | 'sent' | 'settled' = 'held';
  type: number = ACKNOWLEDGE_TYPE.accept;
  /** The error text of a release or rejection. */
  reason: string | null = null;
  /** The time for which the record is postponed. */
  delayMs = 0;
  /** True if the record is postponed without any work on it. */
  isUnstarted = false;
  /** The hash of the record's key if a postponement applies to all its records, and otherwise -1. */
  postponedKey = -1;
  /** True once the leader has postponed that key. Further renewals must not extend the postponement. */
  isKeyPostponed = false;
  /** The request whose response decides the acknowledgement. */
  request: object | undefined;
  /** True if an earlier request may have applied the acknowledgement. */
  isRepeated = false;
  /** True if the outcome is durable elsewhere, so that no work is repeated if the acknowledgement is lost. */
  isRecorded = false;
  /** True once the leader has added the record to a transaction, which ends its lock. */
  isPrepared = false;
  /** Set if the delivery ended without a confirmed acknowledgement. */
  error: ClientError | undefined;
  observer: { onSettled(error: ClientError | undefined): void } | undefined;
  /** Set while the record is part of an open transaction. Resolves with an error unless that commits. */
  transaction: Promise<Error | undefined> | undefined;

  constructor(
    source: HeldPartition,
    record: RecordData,
    deliveryCount: number,
    leaderEpoch: number,
    expiresAtMs: number,
  ) {
    this.source = source;
    this.record = record;
    this.deliveryCount = deliveryCount;
    this.leaderEpoch = leaderEpoch;
    this.expiresAtMs = expiresAtMs;
  }

  /** Queues the acknowledgement, unless the record is no longer held. */
  acknowledge(type: number, reason: string | null = null): void {
    if (this.state !== 'held') return;
    this.state = 'queued';
    this.type = type;
    this.reason = reason;
    this.source.locks.acknowledge(this);
  }

  /** False if the cluster's feature level does not allow `postpone`. */
  get canPostpone(): boolean {
    return this.source.locks.hasLeases;
  }

  /** Returns the record for `delayMs`, without counting an attempt. */
  postpone(delayMs: number, reason: string | null = null): void {
    if (this.state !== 'held') return;
    this.delayMs = Math.ceil(delayMs);
    this.acknowledge(ACKNOWLEDGE_TYPE.postpone, reason);
  }

  /**
   * Has the leader postpone the record's key now, with a renewal. The acknowledgement repeats that, but it may first
   * wait for earlier ones or for the status of a tracked job, while other members receive the key's records.
   */
  postponeKey(key: number, delayMs: number): void {
    if (this.state !== 'held') return;
    this.postponedKey = key;
    this.delayMs = delayMs;
    this.source.locks.confirm(this).then(
      () => (this.isKeyPostponed = true),
      () => {},
    );
  }

  /** Ends the delivery: with a confirmed acknowledgement or, given a `cause`, with a lost lock. */
  settle(cause?: Error): void {
    if (this.state === 'settled') return;
    this.state = 'settled';
    const { deliveries } = this.source;
    if (deliveries.get(this.record.offset) === this) deliveries.delete(this.record.offset);
    if (cause !== undefined)
      this.error = new ClientError('LOCK_LOST', `${this.#name} may be delivered again: ${cause.message}`, {
        cause,
      });
    this.observer?.onSettled(this.error);
  }

  /** Ends the delivery, unless the response to an acknowledgement is going to decide its outcome. */
  lose(cause: Error): void {
    if (this.state !== 'sent') this.settle(cause);
  }

  /** Ends the delivery if its lock may have expired. Another member may hold the record by then. */
  expire(nowMs: number): void {
    if (nowMs >= this.expiresAtMs) this.lose(new Error('its lock expired before it was renewed'));
  }

  /**
   * Returns a promise if a new leader may have given the record to another member while this one was blocked. It
   * resolves once the lease is renewed or the record is returned.
   */
  recheck(nowMs: number): Promise<void> | undefined {
    const { locks } = this.source;
    if (!locks.hasLeases || locks.isExclusive(this, nowMs)) return undefined;
    return locks.confirm(this).catch(() => this.acknowledge(ACKNOWLEDGE_TYPE.unprocessed));
  }

  /** Throws unless the application may still decide the record's outcome. */
  checkUndecided(): void {
    if (this.state === 'held' && this.transaction === undefined) return;
    throw this.error ?? new ClientError('INVALID_STATE', `${this.#name} is already acknowledged`);
  }

  /** Makes the record part of a transaction. It stays held, and can be renewed, until the commit begins. */
  enlist(): TransactionParticipant {
    this.checkUndecided();
    let resolve: (error: Error | undefined) => void;
    this.transaction = new Promise((resolveTransaction) => {
      resolve = resolveTransaction;
    });
    return {
      prepare: async (transaction) => {
        if (this.state !== 'held') this.checkUndecided();
        this.state = 'sent';
        try {
          await this.source.locks.confirm(this, transaction);
          this.isPrepared = true;
        } catch (error) {
          if (this.state === 'sent') this.state = 'held';
          throw this.error ?? error;
        }
      },
      onEnd: (error) => {
        this.transaction = undefined;
        if (this.isPrepared) this.settle(error);
        resolve(error);
      },
    };
  }

  /** Returns a promise if the deserializer first has to load something, such as a schema. */
  prepare(part: 'key' | 'value', deserializer: Deserializer<unknown>): Promise<void> | undefined {
    const data = this.record[part];
    if (data === null) return undefined;
    try {
      return deserializer.prepareFor?.(data, this.source.topic, this.record.headers)?.catch((cause) => {
        throw this.#unreadable(part, cause, cause?.retriable !== false);
      });
    } catch (cause) {
      return Promise.reject(this.#unreadable(part, cause, false));
    }
  }

  deserialize<T>(part: 'key' | 'value', deserializer: Deserializer<T>): T | null {
    const data = this.record[part];
    try {
      return data === null ? null : deserializer.deserialize(data, this.source.topic, this.record.headers);
    } catch (cause) {
      throw this.#unreadable(part, cause, false);
    }
  }

  #unreadable(part: 'key' | 'value', cause: unknown, retriable: boolean): DeserializationError {
    const { topic, partition } = this.source;
    const data = { ...this.record, topic, partition, nextOffset: this.record.offset + 1, part, batch: null };
    return new DeserializationError(data, cause, retriable);
  }

  get #name(): string {
    return `the record at offset ${this.record.offset} of ${this.source.topic}-${this.source.partition}`;
  }
}
