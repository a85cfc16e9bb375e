import type { PartitionQueue, ProducerBatch } from './accumulator.ts';

type BatchHalves = readonly [ProducerBatch, ProducerBatch];

const SEQUENCES = 0x8000_0000;
const PRODUCER_EPOCH_MAX = 0x7fff;

export class Sequences {
  /** True if all partitions use the transaction's epoch. Otherwise each partition bumps its own. */
  readonly #isEpochShared: boolean;
  #producerId = -1;
  #producerEpoch = -1;

  constructor(isEpochShared: boolean) {
    this.#isEpochShared = isEpochShared;
  }

  setProducerId(producerId: number, producerEpoch: number): void {
    this.#producerId = producerId;
    this.#producerEpoch = producerEpoch;
  }

  /** Discards the producer id. A transactional producer keeps it until the coordinator assigns a new one. */
  forgetProducerId(): void {
    if (!this.#isEpochShared) this.#producerId = -1;
  }

  get hasProducerId(): boolean {
    return this.#producerId >= 0;
  }

  /** False when the partition has to wait for a producer id. */
  canNumber({ producerId }: PartitionQueue): boolean {
    return producerId >= 0 || this.hasProducerId;
  }

  number(queue: PartitionQueue, batch: ProducerBatch): void {
    const isReplaced =
      this.#isEpochShared &&
      (queue.producerId !== this.#producerId || queue.producerEpoch !== this.#producerEpoch);
    if (queue.producerId < 0 || isReplaced) {
      queue.producerId = this.#producerId;
      queue.producerEpoch = this.#producerEpoch;
      queue.nextSequence = 0;
    }
    batch.stamp(queue.producerId, queue.producerEpoch, queue.nextSequence);
    batch.ordinal = queue.nextOrdinal++;
    queue.nextSequence = (queue.nextSequence + batch.count) % SEQUENCES;
  }

  /** Begins a new producer epoch at sequence 0. Returns false when a new producer id is needed first. */
  beginEpoch(queue: PartitionQueue): boolean {
    if (queue.producerEpoch >= PRODUCER_EPOCH_MAX) {
      if (this.#producerId === queue.producerId) this.#producerId = -1;
      queue.producerId = -1;
      if (this.#producerId < 0) return false;
    } else {
      queue.producerEpoch++;
    }
    queue.mustBumpEpoch = false;
    queue.nextSequence = 0;
    return true;
  }

  /**
   * Divides the sequence numbers of a split batch between its halves, and shifts the ordinals of later
   * batches.
   */
  numberHalves(queue: PartitionQueue, batch: ProducerBatch, [first, second]: BatchHalves): void {
    const { inFlight, producerId, producerEpoch } = queue;
    for (const later of inFlight.slice(inFlight.indexOf(batch) + 1)) later.ordinal++;
    if (queue.ackedOrdinal > batch.ordinal) queue.ackedOrdinal++;
    queue.nextOrdinal++;
    first.stamp(producerId, producerEpoch, batch.baseSequence);
    second.stamp(producerId, producerEpoch, (batch.baseSequence + first.count) % SEQUENCES);
    first.ordinal = batch.ordinal;
    second.ordinal = batch.ordinal + 1;
  }
}
