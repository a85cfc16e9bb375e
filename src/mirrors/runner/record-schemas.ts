/**
 * Finds the schema ids that records use. Confluent's wire format is only a zero byte and a 4-byte id, with which much
 * other binary data starts too, so the keys or the values of a topic are judged together.
 */

import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { isEqual } from '../../core/protocol/access/scram.ts';
import { readUint32 } from '../../core/protocol/bytes/bytes.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { ATTRIBUTE, lastOffsetOf } from '../../core/protocol/records/record-batch.ts';
import type { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { headerName, idBytes, idIn, type SchemaId } from '../../schemas/serdes/wire-format.ts';
import { batchesOf } from './batches.ts';
import { cursorOf } from './copied-range.ts';
import { type PartitionName, type RemoteCluster, STORED_WAIT_MS, succeeded } from './remote-cluster.ts';

/** The ids in the keys or in the values of a topic. */
export interface SchemaUse {
  readonly topic: string;
  readonly part: 'keys' | 'values';
  readonly ids: readonly SchemaId[];
  /** True if the bytes can just as well be other binary data. */
  readonly isDoubtful: boolean;
}

/** Registries count from 1, and Confluent Cloud from 100,001. */
const ID_MAX = 2 ** 24;
/** More ids than this are counters or measurements. It also bounds the memory. */
const IDS_MAX = 1_000;
/** Beyond this number, ids that hardly ever repeat are data too. */
const FEW_IDS = 10;
const YEAR_MS = 365 * 86_400_000;
const HEADER_NAMES = [true, false].map((isKey) => new TextEncoder().encode(headerName(isKey)));

const CONCURRENCY = 8;
const SAMPLE_BYTES = 128 * 1024;
/** The partitions share this many fetches, within the limits for one partition. */
const SAMPLES = { total: 2_000, min: 3, max: 32 };

/** Counts how the keys or the values of one topic begin. */
class Tally {
  readonly inHeaders = new Set<SchemaId>();
  readonly inPrefixes = new Set<number>();
  #all = 0;
  /** The fields that begin with a zero byte and a possible id, and those with a zero byte and none. */
  #framed = 0;
  #unframed = 0;
  /** The framed fields that also look like 64-bit numbers, a timestamp or a length. */
  #numeric = 0;

  add({ bytes, timestamp }: RecordCursor, start: number, end: number): void {
    const length = end - start;
    if (length === 0) return;
    this.#all++;
    if (bytes[start] !== 0) return;
    const id = length > 4 ? readUint32(bytes, start + 1) : 0;
    if (id === 0 || id >= ID_MAX) {
      this.#unframed++;
      return;
    }
    this.#framed++;
    if (this.inPrefixes.size <= IDS_MAX) this.inPrefixes.add(id);
    const isLength = [length, length - 4].includes(readUint32(bytes, start));
    const isTime = length >= 8 && Math.abs(id * 2 ** 24 - timestamp) < YEAR_MS;
    if (length === 8 || length === 16 || isLength || isTime) this.#numeric++;
  }

  /** A few stray records must not hide the ids of the others. */
  get hasPrefixes(): boolean {
    const idsMax = Math.min(IDS_MAX, Math.max(FEW_IDS, this.#framed / 2));
    return this.#framed > 4 * this.#unframed && this.inPrefixes.size <= idsMax;
  }

  get isDoubtful(): boolean {
    return this.#numeric === this.#framed || this.#framed < this.#all / 10;
  }
}

export class RecordSchemas {
  readonly #topics = new Map<string, readonly [keys: Tally, values: Tally]>();

  /** Notes the current record, whose headers must not have been read. */
  add(topic: string, record: RecordCursor): void {
    const tallies = this.#topics.get(topic) ?? ([new Tally(), new Tally()] as const);
    this.#topics.set(topic, tallies);
    const { bytes } = record;
    const isInHeader = [false, false];
    record.readHeaders((nameStart, nameEnd, start, end) => {
      const part = HEADER_NAMES.findIndex((name) => isEqual(name, bytes.subarray(nameStart, nameEnd)));
      const [ids, tag] = [tallies[part]?.inHeaders, bytes.subarray(start, end)];
      if (!ids || idBytes(tag) === 0) return;
      isInHeader[part] = true;
      if (ids.size < IDS_MAX) ids.add(idIn(tag));
    });
    if (!isInHeader[0]) tallies[0].add(record, record.keyStart, record.keyEnd);
    if (!isInHeader[1]) tallies[1].add(record, record.valueStart, record.valueEnd);
  }

  usesIn(topic: string): SchemaUse[] {
    return (this.#topics.get(topic) ?? []).flatMap((tally, index) => {
      const part = index === 0 ? 'keys' : 'values';
      const uses: SchemaUse[] = [
        { topic, part, ids: [...tally.inHeaders], isDoubtful: false },
        { topic, part, ids: tally.hasPrefixes ? [...tally.inPrefixes] : [], isDoubtful: tally.isDoubtful },
      ];
      return uses.filter(({ ids }) => ids.length > 0);
    });
  }
}

/** Reads the start, the end and evenly spaced parts of each partition. Applications are stopped meanwhile. */
export async function sampleSchemas(
  cluster: RemoteCluster,
  partitions: readonly PartitionName[],
): Promise<RecordSchemas> {
  const found = new RecordSchemas();
  const samples = Math.max(SAMPLES.min, Math.min(Math.floor(SAMPLES.total / partitions.length), SAMPLES.max));
  const sample = async (at: PartitionName): Promise<void> => {
    const [start, end] = await Promise.all([cluster.offsetOf(at, 'start'), cluster.offsetOf(at, 'end')]);
    // The last offset can be the marker of a transaction.
    const span = Math.max(0, end - 2 - start);
    for (let [index, offset] = [0, start]; index <= samples && offset < end; index++) {
      offset = Math.max(offset, start + Math.floor(span * Math.min(1, index / (samples - 1))));
      const fetched = await cluster.fetchOne(
        { ...at, offset, lastEpoch: -1 },
        { waitMs: STORED_WAIT_MS, bytesMax: SAMPLE_BYTES },
      );
      // The source's retention has meanwhile moved the log start.
      if (fetched.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE) continue;
      for (const batch of batchesOf(succeeded(fetched).records)) {
        offset = lastOffsetOf(batch.header) + 1;
        if (batch.header.attributes & ATTRIBUTE.control || batch.header.recordCount === 0) continue;
        for (const cursor = await cursorOf(batch); cursor.next();)
          if (cursor.offset >= start) found.add(at.topic, cursor);
      }
    }
  };
  await forEachConcurrently(partitions, CONCURRENCY, (at) => cluster.retry(() => sample(at)));
  return found;
}
