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
import { FIELD, RECORD_BATCH_HEADER_BYTES } from '../../../protocol/records/record-batch.ts';
import type { RequestContext } from '../request-context.ts';

/** The maximum number of rejected batches tracked per connection. The oldest is evicted first. */
const REJECTED_MAX = 10_000;

/** For each connection, the base sequences of rejected batches, by partition and producer. */
const rejectedOn = new WeakMap<RequestContext['caller'], Map<string, number>>();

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
    return (rejectedOn.get(this.#caller)?.get(this.#key) ?? this.#sequence) >= this.#sequence;
  }

  /** Records whether the batch was rejected. Call it before the connection's next request is handled. */
  recordResult(isRejected: boolean): void {
    if (!isRejected) {
      const rejected = rejectedOn.get(this.#caller);
      if (rejected?.delete(this.#key) && rejected.size === 0) rejectedOn.delete(this.#caller);
    } else if (this.isAcceptable) {
      const rejected = rejectedOn.get(this.#caller) ?? new Map<string, number>();
      rejectedOn.set(this.#caller, rejected.set(this.#key, this.#sequence));
      const [oldest] = rejected.keys();
      if (oldest !== undefined && rejected.size > REJECTED_MAX) rejected.delete(oldest);
    }
  }

  /** Only a connection with rejected batches pays for building it. */
  get #key(): string {
    return `${this.#topic.name} ${this.#topic.topicId} ${this.#partition} ${this.#producerId}`;
  }
}
