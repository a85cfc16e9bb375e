/**
 * Encodes checkpoints and producer snapshots. Each is a text file with a header line (kind and version), one
 * line per entry, and a checksum line. Decoders return `undefined` for a corrupt file. See
 * docs/internals/storage.md.
 */

import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import type { EpochStart } from '../leader-epochs.ts';
import type { ProducerBatch, ProducerEntry } from '../producers/producer-states.ts';
import type { AbortedTransaction } from '../producers/transactions.ts';
import { decodePending, encodePending, type PendingErasure } from '../retention/erasure-backlog.ts';

const VERSION = 1;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function encodeLines(kind: string, lines: readonly string[], version = VERSION): Uint8Array {
  const body = `${[`${kind} ${version}`, ...lines].join('\n')}\n`;
  return encoder.encode(`${body}crc32c ${crc32c(encoder.encode(body)).toString(16)}\n`);
}

export function decodeLines(kind: string, bytes: Uint8Array, version = VERSION): string[] | undefined {
  const text = decoder.decode(bytes);
  const end = text.lastIndexOf('crc32c ');
  const body = text.slice(0, Math.max(0, end));
  if (text.slice(end) !== `crc32c ${crc32c(encoder.encode(body)).toString(16)}\n`) return undefined;
  const [first, ...lines] = body.split('\n').slice(0, -1);
  return first === `${kind} ${version}` ? lines : undefined;
}

/** Encodes `leader-epoch-checkpoint`, which has one `epoch startOffset` line per epoch. */
export function encodeEpochs(entries: readonly EpochStart[]): Uint8Array {
  return encodeLines(
    'leader-epochs',
    entries.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`),
  );
}

export function decodeEpochs(bytes: Uint8Array): EpochStart[] | undefined {
  return decodeLines('leader-epochs', bytes)?.map((line) => {
    const [epoch = -1, startOffset = -1] = line.split(' ').map(Number);
    return { epoch, startOffset };
  });
}

/** The entry of one partition in a log directory's checkpoint. */
export interface OffsetsCheckpoint {
  readonly name: string;
  /** All records below this offset were fsynced before the checkpoint. If any is missing, the log is corrupt. */
  readonly recoveryPoint: number;
  readonly highWatermark: number;
  readonly logStartOffset: number;
  readonly flush: 'sync' | 'os';
  /** The offset at which the last compaction ended. */
  readonly cleanedOffset: number;
  readonly erasure?: PendingErasure;
}

/**
 * Encodes `offsets-checkpoint`, which has one `name recoveryPoint highWatermark logStartOffset flush` line
 * per partition. A compacted log has its cleaned offset as a sixth field. A pending erasure is the seventh, which
 * earlier releases ignore.
 */
export function encodeOffsets(entries: Iterable<OffsetsCheckpoint>): Uint8Array {
  const lines = Array.from(
    entries,
    ({ name, recoveryPoint, highWatermark, logStartOffset, flush, cleanedOffset, erasure }) => {
      const line = `${name} ${recoveryPoint} ${highWatermark} ${logStartOffset} ${flush}`;
      const pending = erasure && encodePending(erasure);
      if (pending) return `${line} ${Math.max(cleanedOffset, logStartOffset)} ${pending}`;
      return cleanedOffset > logStartOffset ? `${line} ${cleanedOffset}` : line;
    },
  );
  return encodeLines('offsets', lines);
}

export function decodeOffsets(bytes: Uint8Array): OffsetsCheckpoint[] | undefined {
  return decodeLines('offsets', bytes)?.map((line) => {
    const [name = '', recoveryPoint, highWatermark, logStartOffset, flush, cleanedOffset, pending] =
      line.split(' ');
    return {
      name,
      recoveryPoint: Number(recoveryPoint),
      highWatermark: Number(highWatermark),
      logStartOffset: Number(logStartOffset),
      flush: flush === 'os' ? 'os' : 'sync',
      cleanedOffset: Number(cleanedOffset ?? logStartOffset),
      ...(pending && { erasure: decodePending(pending) }),
    };
  });
}

/** The contents of a producer snapshot. */
export interface ProducerSnapshot {
  readonly producers: readonly ProducerEntry[];
  /** The transactions that were aborted in the segment before the snapshot. */
  readonly aborted: readonly AbortedTransaction[];
}

/**
 * The format version of a producer snapshot that includes transaction state. A snapshot without transaction
 * state is written as version 1.
 */
const TRANSACTIONS_VERSION = 2;

/**
 * Encodes `<offset>.snapshot`, which has one line per producer. The line ends with the producer's most recent
 * batches, four numbers each. Version 2 adds the coordinator epoch and the first offset of the open
 * transaction before the batches, and an `aborted` line for each transaction aborted in the segment.
 */
export function encodeProducers({ producers, aborted }: ProducerSnapshot): Uint8Array {
  const hasTransactions =
    aborted.length > 0 ||
    producers.some(({ coordinatorEpoch, txnStartOffset }) => coordinatorEpoch >= 0 || txnStartOffset >= 0);
  const lines = producers.map(
    ({ producerId, epoch, lastAppendMs, coordinatorEpoch, txnStartOffset, batches }) =>
      [
        ...[producerId, epoch, lastAppendMs],
        ...(hasTransactions ? [coordinatorEpoch, txnStartOffset] : []),
        ...batches.flatMap((batch) => [
          batch.firstSequence,
          batch.lastSequence,
          batch.baseOffset,
          batch.lastOffset,
        ]),
      ].join(' '),
  );
  if (!hasTransactions) return encodeLines('producers', lines);
  for (const { producerId, firstOffset, lastOffset } of aborted)
    lines.push(`${ABORTED}${producerId} ${firstOffset} ${lastOffset}`);
  return encodeLines('producers', lines, TRANSACTIONS_VERSION);
}

const ABORTED = 'aborted ';

export function decodeProducers(bytes: Uint8Array): ProducerSnapshot | undefined {
  const older = decodeLines('producers', bytes);
  if (older) return { producers: older.map((line) => decodeProducer(line, false)), aborted: [] };
  const lines = decodeLines('producers', bytes, TRANSACTIONS_VERSION);
  if (lines === undefined) return undefined;
  const [producers, aborted] = [
    lines.filter((line) => !line.startsWith(ABORTED)),
    lines.filter((line) => line.startsWith(ABORTED)),
  ];
  return {
    producers: producers.map((line) => decodeProducer(line, true)),
    aborted: aborted.map((line) => {
      const [producerId = -1, firstOffset = -1, lastOffset = -1] = numbersIn(line.slice(ABORTED.length));
      return { producerId, firstOffset, lastOffset };
    }),
  };
}

function decodeProducer(line: string, hasTransactions: boolean): ProducerEntry {
  const [producerId = -1, epoch = -1, lastAppendMs = 0, ...rest] = numbersIn(line);
  const [coordinatorEpoch = -1, txnStartOffset = -1] = hasTransactions ? rest.splice(0, 2) : [];
  const batches: ProducerBatch[] = [];
  for (let i = 0; i + 4 <= rest.length; i += 4) {
    const [firstSequence = 0, lastSequence = 0, baseOffset = 0, lastOffset = 0] = rest.slice(i, i + 4);
    batches.push({ firstSequence, lastSequence, baseOffset, lastOffset });
  }
  return { producerId, epoch, lastAppendMs, batches, coordinatorEpoch, txnStartOffset };
}

function numbersIn(line: string): number[] {
  return line.split(' ').map(Number);
}
