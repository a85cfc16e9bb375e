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

import { readInt32, readInt64 } from '../../../protocol/bytes.ts';
import { FIELD, RECORD_BATCH_HEADER_BYTES } from '../../../protocol/record-batch.ts';
import type { RequestContext } from '../request-context.ts';

/** The maximum number of rejected batches tracked per connection. The oldest is evicted first. */
const REJECTED_MAX = 10_000;

/** For each connection, the base sequences of rejected batches, by partition and producer. */
const rejectedOn = new WeakMap<RequestContext['caller'], Map<string, number>>();

export class FirstSequence {
  readonly #rejected: Map<string, number>;
  readonly #key: string;
  readonly #sequence: number;

  /** `partition` is a key that identifies the partition as the client named it. */
  constructor(caller: RequestContext['caller'], partition: string, batch: Uint8Array | undefined) {
    const isWhole = batch !== undefined && batch.length >= RECORD_BATCH_HEADER_BYTES;
    this.#rejected = rejectedOn.get(caller) ?? new Map();
    rejectedOn.set(caller, this.#rejected);
    this.#key = `${partition} ${isWhole ? readInt64(batch, FIELD.producerId) : -1}`;
    this.#sequence = isWhole ? readInt32(batch, FIELD.baseSequence) : -1;
  }

  /** True when a log that does not know the producer may accept the batch, whatever its sequence is. */
  get isAcceptable(): boolean {
    return (this.#rejected.get(this.#key) ?? this.#sequence) >= this.#sequence;
  }

  /** Records whether the batch was rejected. Call it before the connection's next request is handled. */
  recordResult(isRejected: boolean): void {
    if (this.#sequence < 0) return;
    if (!isRejected) this.#rejected.delete(this.#key);
    else if (this.isAcceptable) this.#rejected.set(this.#key, this.#sequence);
    if (this.#rejected.size <= REJECTED_MAX) return;
    for (const oldest of this.#rejected.keys()) {
      this.#rejected.delete(oldest);
      return;
    }
  }
}
