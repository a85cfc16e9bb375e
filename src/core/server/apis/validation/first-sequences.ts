/**
 * Decides whether a log may accept a batch as the first from an unknown idempotent producer. Kafka accepts
 * any sequence number: a producer that was idle for long, or whose topic was recreated, continues its
 * sequence, and some clients cannot restart it (KIP-360).
 *
 * However, a new producer pipelines several batches. If the second were accepted after the first was
 * rejected, the first could never be appended, and clients treat the acknowledgement of a batch as covering
 * all earlier ones. So until a rejected batch is resent, no later batch on that connection is accepted as the
 * first.
 */

import { readInt32, readInt64 } from '../../../protocol/bytes/bytes.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { FIELD, RECORD_BATCH_HEADER_BYTES } from '../../../protocol/records/record-batch.ts';
import type { RequestContext } from '../request-context.ts';

/** The maximum number of rejected batches tracked per connection. */
const REJECTED_MAX = 10_000;

/** The rejected batches of one connection that have not been resent. */
interface Rejected {
  /** By partition and producer. */
  readonly batches: Map<string, { readonly sequence: number; readonly errorCode: number }>;
  /** True if one did not fit. Any producer on the connection may then be waiting to resend its first batch. */
  isIncomplete: boolean;
}

const rejectedOn = new WeakMap<RequestContext['caller'], Rejected>();

/** A topic as the client named it. */
interface NamedTopic {
  readonly name: string;
  readonly topicId: string;
}

export class FirstSequence {
  readonly #caller: RequestContext['caller'];
  readonly #topic: NamedTopic;
  readonly #partition: number;
  readonly #producerId: number;
  readonly #sequence: number;

  constructor(
    caller: RequestContext['caller'],
    topic: NamedTopic,
    partition: number,
    batch: Uint8Array | undefined,
  ) {
    const isWhole = batch !== undefined && batch.length >= RECORD_BATCH_HEADER_BYTES;
    this.#caller = caller;
    this.#topic = topic;
    this.#partition = partition;
    this.#producerId = isWhole ? readInt64(batch, FIELD.producerId) : -1;
    this.#sequence = isWhole ? readInt32(batch, FIELD.baseSequence) : -1;
  }

  /** If false, the result of the batch does not matter. */
  get hasSequence(): boolean {
    return this.#sequence >= 0;
  }

  /** True when a log that does not know the producer may accept the batch, whatever its sequence is. */
  get isAcceptable(): boolean {
    const rejected = rejectedOn.get(this.#caller);
    const earlier = rejected?.batches.get(this.#key);
    return earlier ? earlier.sequence >= this.#sequence : !rejected?.isIncomplete;
  }

  /**
   * The error for a batch behind one that the producer is about to retry. `UNKNOWN_PRODUCER_ID` would be fatal for
   * librdkafka, although the node only has regained its room or its replicas between the two.
   */
  get earlierRejection(): KafkaError | undefined {
    const earlier = rejectedOn.get(this.#caller)?.batches.get(this.#key);
    return earlier?.errorCode === ERROR_CODE.NOT_ENOUGH_REPLICAS && earlier.sequence < this.#sequence
      ? new KafkaError('NOT_ENOUGH_REPLICAS', 'an earlier batch of the producer must be retried first')
      : undefined;
  }

  /** Records the result of the batch. Call it before the connection's next request is handled. */
  recordResult(errorCode: number): void {
    const known = rejectedOn.get(this.#caller);
    if (errorCode === ERROR_CODE.NONE) {
      if (known?.batches.delete(this.#key) && known.batches.size === 0 && !known.isIncomplete)
        rejectedOn.delete(this.#caller);
    } else if (this.isAcceptable) {
      const rejected: Rejected = known ?? { batches: new Map(), isIncomplete: false };
      rejectedOn.set(this.#caller, rejected);
      if (rejected.batches.size >= REJECTED_MAX && !rejected.batches.has(this.#key))
        rejected.isIncomplete = true;
      else rejected.batches.set(this.#key, { sequence: this.#sequence, errorCode });
    }
  }

  /** Only a connection with rejected batches pays for building it. */
  get #key(): string {
    return `${this.#topic.name} ${this.#topic.topicId} ${this.#partition} ${this.#producerId}`;
  }
}
