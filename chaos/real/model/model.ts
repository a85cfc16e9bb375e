/**
 * A pure model of the cluster's guarantees. It receives sends, acknowledgements, reads and commits, and
 * throws `ModelViolation` if they are inconsistent.
 */

export const PARTITIONS = 2;

export type Impairment = 'killed' | 'stopped' | 'cut';

/** A sent record. The outcome is `unknown` if the producer gave up and the record may have been written. */
interface Sent {
  readonly value: string;
  /** The record's position in its partition's send order. */
  readonly place: number;
  outcome: 'pending' | 'acknowledged' | 'rejected' | 'unknown';
}

/** The cluster violated one of its guarantees. */
export class ModelViolation extends Error {
  override readonly name = 'ModelViolation';
}

class PartitionModel {
  readonly sent = new Map<string, Sent>();
  /** The known part of the log, from acknowledgements and from reads. */
  readonly #valueAt = new Map<number, string>();
  readonly #offsetOf = new Map<string, number>();
  /** The next offset of the reader. */
  position = 0;
  /** The offset that the group committed for certain. */
  committed: number | undefined;
  readonly #index: number;

  constructor(index: number) {
    this.#index = index;
  }

  send(value: string): Sent {
    const sent: Sent = { value, place: this.sent.size, outcome: 'pending' };
    this.sent.set(value, sent);
    return sent;
  }

  /** The offset at which the acknowledged records end. */
  get acknowledgedEnd(): number {
    let end = 0;
    for (const { value, outcome } of this.sent.values()) {
      if (outcome === 'acknowledged') end = Math.max(end, (this.#offsetOf.get(value) ?? -1) + 1);
    }
    return end;
  }

  /** Records an acknowledgement. `offset` is -1 for a late duplicate whose offset the broker no longer knows. */
  acknowledge(sent: Sent, offset: number): void {
    sent.outcome = 'acknowledged';
    if (offset >= 0) this.#place(sent, offset, 'acknowledged');
  }

  /** Records that a send definitely failed. */
  reject(sent: Sent): void {
    sent.outcome = 'rejected';
    const offset = this.#offsetOf.get(sent.value);
    if (offset !== undefined) this.#broken(`${sent.value} was rejected, but is at offset ${offset}`);
  }

  /** Checks a consumed record. `expected` is the reader's position. */
  read(offset: number, value: string, expected: number): void {
    if (offset !== expected) this.#broken(`a reader at ${expected} was given offset ${offset}`);
    const sent = this.sent.get(value);
    if (!sent) throw this.#broken(`offset ${offset} holds ${value}, which nobody sent`);
    if (sent.outcome === 'rejected') this.#broken(`${value} was rejected, but is at offset ${offset}`);
    this.#place(sent, offset, 'read');
  }

  /** Checks that all acknowledged records are below `end`, after the whole log has been read. */
  end(end: number): void {
    for (const { value, outcome } of this.sent.values()) {
      const offset = this.#offsetOf.get(value);
      if (outcome === 'acknowledged' && (offset === undefined || offset >= end))
        this.#broken(
          `${value} was acknowledged at ${offset ?? 'some offset'}; the log ends at ${end} without it`,
        );
    }
  }

  commit(offset: number): void {
    this.committed = offset;
  }

  /** Checks the committed offset that the cluster returned. */
  checkCommitted(found: number | undefined): void {
    if (found !== this.committed)
      this.#broken(
        `the group committed ${this.committed ?? 'nothing'}, but the cluster returns ${found ?? 'nothing'}`,
      );
  }

  #place(sent: Sent, offset: number, how: string): void {
    const { value } = sent;
    const there = this.#valueAt.get(offset);
    if (there !== undefined && there !== value)
      this.#broken(`${value} was ${how} at offset ${offset}, where ${there} was before`);
    const before = this.#offsetOf.get(value);
    if (before !== undefined && before !== offset)
      this.#broken(`${value} was ${how} at offset ${offset}, and at ${before} before`);
    this.#valueAt.set(offset, value);
    this.#offsetOf.set(value, offset);
    for (const [other, otherOffset] of this.#offsetOf) {
      const otherPlace = this.sent.get(other)?.place ?? 0;
      if (otherPlace < sent.place !== otherOffset < offset && other !== value)
        this.#broken(
          `${value} at ${offset} and ${other} at ${otherOffset} are not in the order of their sending`,
        );
    }
  }

  #broken(what: string): never {
    throw new ModelViolation(`partition ${this.#index}: ${what}`);
  }
}

export class Model {
  readonly partitions = Array.from({ length: PARTITIONS }, (_, index) => new PartitionModel(index));
  /** The killed, paused or isolated nodes, in the order in which they failed. */
  readonly impaired = new Map<number, Impairment>();
  /** The number of executed commands of each kind. */
  readonly #tally: Map<string, number>;
  #values = 0;

  /** @param tally Command counts, shared across runs. */
  constructor(tally: Map<string, number>) {
    this.#tally = tally;
  }

  did(what: string): void {
    this.#tally.set(what, (this.#tally.get(what) ?? 0) + 1);
  }

  /** True if at most one node is down, so the cluster must be available. */
  get mustServe(): boolean {
    return this.impaired.size <= 1;
  }

  partition(index: number): PartitionModel {
    const partition = this.partitions[index];
    if (!partition) throw new Error(`there is no partition ${index}`);
    return partition;
  }

  nextValue(): string {
    return `v${this.#values++}`;
  }
}
