/** Checks that an erasure removes only finished jobs, removed dead letters and aborted records, and changes no other. */

import type { MetadataImage, TopicImage } from '../../src/core/cluster/metadata/image.ts';
import { ATTRIBUTE, lastOffsetOf, readBatchHeader } from '../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../src/core/protocol/records/record-decoder.ts';
import type { PartitionId } from '../../src/core/storage/replication/types.ts';
import { sharePartitionOf } from '../../src/queues/metadata/sections/share-state.ts';
import { isFinished } from '../../src/queues/metadata/share-ranges.ts';
import { parseRemovals } from '../../src/queues/protocol/removed-offsets.ts';
import { InvariantViolation } from './violation.ts';

/** The first committed version of each batch of a partition, by base offset. */
type Originals = Map<number, Uint8Array>;

const textsOf = (batch: Uint8Array) =>
  new Map(decodeRecords(batch).map((record) => [record.offset, JSON.stringify(record, bytesAsHex)]));

function bytesAsHex(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const own = this[key];
  return own instanceof Uint8Array ? Buffer.from(own).toString('hex') : value;
}

export class ErasedRecords {
  readonly #image: () => MetadataImage;
  readonly #originals = new Map<string, Originals>();

  constructor(image: () => MetadataImage) {
    this.#image = image;
  }

  /** Receives every committed batch of a replica, and again after its segment was rewritten. */
  add(who: string, { topicId, partition }: PartitionId, batch: Uint8Array): void {
    const header = readBatchHeader(batch);
    const originals = this.#originalsOf(topicId, partition);
    const original = originals.get(header.baseOffset);
    if ((header.attributes & ATTRIBUTE.erased) === 0) {
      originals.set(header.baseOffset, new Uint8Array(batch));
      return;
    }
    const topic = this.#image().topics.get(topicId);
    // A mirror or a restore writes batches that another cluster has erased.
    if (!topic || !original || readBatchHeader(original).partitionLeaderEpoch !== header.partitionLeaderEpoch)
      return;
    const [before, after] = [textsOf(original), textsOf(batch)];
    for (let offset = header.baseOffset; offset <= lastOffsetOf(header); offset++) {
      if (after.get(offset) === before.get(offset)) continue;
      if (
        !after.has(offset) &&
        (this.#isUnwanted(topic, partition, offset) || outcomeOf(original, originals) === 'abort')
      )
        continue;
      throw new InvariantViolation(
        'erasure keeps live records',
        `${topic.name}-${partition}, ${who}: offset ${offset}`,
      );
    }
  }

  #isUnwanted({ id, name, configs }: TopicImage, partition: number, offset: number): boolean {
    const image = this.#image();
    const state = sharePartitionOf(image, configs.get('queue.group') ?? '', id, partition);
    if (state) return isFinished(state, offset);
    const lists = this.#originalsOf(image.topicIds.get(`${name}.removed`) ?? '', 0);
    return [...lists.values()].some(
      (batch) =>
        (readBatchHeader(batch).attributes & ATTRIBUTE.control) === 0 &&
        outcomeOf(batch, lists) === 'commit' &&
        decodeRecords(batch).some(({ value }) => parseRemovals(value).partitions[partition]?.has(offset)),
    );
  }

  #originalsOf(topicId: string, partition: number): Originals {
    const name = `${topicId}-${partition}`;
    const originals = this.#originals.get(name) ?? new Map();
    this.#originals.set(name, originals);
    return originals;
  }
}

function outcomeOf(batch: Uint8Array, log: Originals): 'commit' | 'abort' | undefined {
  const { attributes, producerId, baseOffset } = readBatchHeader(batch);
  if ((attributes & ATTRIBUTE.transactional) === 0) return 'commit';
  for (const [offset, later] of log) {
    const header = readBatchHeader(later);
    // The key of a marker ends with its type.
    if (offset > baseOffset && header.producerId === producerId && header.attributes & ATTRIBUTE.control)
      return decodeRecords(later)[0]?.key?.at(-1) === 0 ? 'abort' : 'commit';
  }
  return undefined;
}
