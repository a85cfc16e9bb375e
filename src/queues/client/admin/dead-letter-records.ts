/** Converts between dead letters and records, and validates the selection of dead letters. */

import { ClientError } from '../../../core/client/errors.ts';
import { shown } from '../../../core/client/option-rules.ts';
import type { ProducerRecord } from '../../../core/client/producer/record.ts';
import type { TopicPartition } from '../../../core/client/topic-partition.ts';
import { firstIndex } from '../../../core/platform/binary-search.ts';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import {
  DEAD_LETTER_HEADER,
  DEAD_LETTER_HEADER_PREFIX,
  splitStack,
} from '../../../core/protocol/topics/dead-letter-headers.ts';
import { deadLetterId, deadLetterIdHash, headerInteger } from '../../protocol/dead-letter-id.ts';
import {
  ATTEMPTS_HEADER,
  JOB_DUE_HEADER,
  JOB_EXCLUSIVE_HEADER,
  JOB_ID_HEADER,
} from '../../protocol/delay-headers.ts';
import type { DeadLetter, DeadLetterFilter, DeadLetterSelection } from './types.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
/** A redriven job starts again with its first attempt. */
const REPLACED_HEADERS: readonly string[] = [
  ATTEMPTS_HEADER,
  JOB_DUE_HEADER,
  JOB_EXCLUSIVE_HEADER,
  JOB_ID_HEADER,
];

export const invalid = (problem: string): ClientError =>
  new ClientError('INVALID_CONFIG', `dead letters: ${problem}`);

/** Accepts any record, because any producer can write to a dead-letter topic. */
export function deadLetterOf(at: TopicPartition, record: RecordData): DeadLetter {
  const text = (name: string) => {
    const value = record.headers.findLast(({ key }) => key === name)?.value;
    return value ? decoder.decode(value) : undefined;
  };
  const integer = (name: string) => headerInteger(text(name));
  const topic = text(DEAD_LETTER_HEADER.topic);
  const source = topic === undefined ? null : { topic, partition: integer(DEAD_LETTER_HEADER.partition) };
  // An older node leaves the stack in the message.
  const [error, stack] = splitStack(text(DEAD_LETTER_HEADER.message) ?? '');
  // The bytes are copied, so that one selected dead letter does not keep a whole response in memory.
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  return {
    position: `${at.partition}:${record.offset}`,
    id: deadLetterId(at, record.offset, text),
    error,
    stack: text(DEAD_LETTER_HEADER.stack) ?? stack ?? null,
    attempts: integer(DEAD_LETTER_HEADER.deliveryCount),
    failedAtMs: record.timestamp,
    source,
    key: copy(record.key),
    value: copy(record.value),
    headers: record.headers
      .filter(({ key }) => !key.startsWith(DEAD_LETTER_HEADER_PREFIX))
      .map(({ key, value }) => ({ key, value: copy(value) })),
    hasPayload: text(DEAD_LETTER_HEADER.omitted) !== 'true',
  };
}

/**
 * Returns the record that redrives a dead letter. Its source is used only if it is one of the queue's `partitions`.
 * Otherwise a forged header could make the operator write to any topic.
 * @param isBare Omits an id that only names the job's former position
 */
export function jobOf(
  { id, source, key, value, headers }: DeadLetter,
  queue: string,
  partitions: readonly TopicPartition[],
  isBare = false,
): ProducerRecord<Uint8Array, Uint8Array> {
  const isOwn =
    source &&
    partitions.some(({ topic, partition }) => topic === source.topic && partition === source.partition);
  const kept = headers.filter((header) => !REPLACED_HEADERS.includes(header.key));
  const omitsId = isBare && source !== null && id.startsWith(`${source.topic}-${source.partition}-`);
  return {
    ...(isOwn ? source : { topic: queue }),
    key,
    value,
    headers: omitsId ? kept : [...kept, { key: JOB_ID_HEADER, value: id }],
  };
}

export function parsePosition(position: string): { readonly partition: number; readonly offset: number } {
  const [, partition, offset] = /^(0|[1-9]\d{0,8}):(0|[1-9]\d{0,14})$/.exec(position) ?? [];
  if (offset === undefined)
    throw invalid(`a position must be partition:offset, such as 0:17, not ${shown(position)}`);
  return { partition: Number(partition), offset: Number(offset) };
}

/** Converts a selection to a filter. Only `all` selects everything, so that an undefined variable cannot. */
export function filterOf(selection: DeadLetterSelection): DeadLetterFilter {
  if (selection === 'all') return {};
  if (Array.isArray(selection)) return { positions: selection.map((letter) => letter?.position) };
  if (typeof selection !== 'object' || Object.values(selection ?? {}).every((value) => value === undefined))
    throw invalid("select 'all', a list of dead letters, or { positions, ids, errorIncludes, olderThanMs }");
  return selection as DeadLetterFilter;
}

/** A validated filter. */
export class Matcher {
  readonly #ids: ReadonlySet<string> | undefined;
  readonly #errorIncludes: string;
  readonly #failedByMs: number;
  /** The selected positions in ascending order. */
  readonly #positions: readonly ReturnType<typeof parsePosition>[] | undefined;

  constructor({ positions, ids, errorIncludes, olderThanMs, ...others }: DeadLetterFilter, nowMs: number) {
    const [unknown] = Object.keys(others);
    // Ignoring a misspelled field would select more than the caller intended.
    if (unknown !== undefined)
      throw invalid(`${shown(unknown)} is not a filter; use positions, ids, errorIncludes or olderThanMs`);
    for (const [name, list] of Object.entries({ positions, ids }))
      if (list !== undefined && !(Array.isArray(list) && list.every((each) => typeof each === 'string')))
        throw invalid(`${name} must be an array of strings`);
    if (errorIncludes !== undefined && (typeof errorIncludes !== 'string' || errorIncludes === ''))
      throw invalid('errorIncludes must be a non-empty string');
    if (olderThanMs !== undefined && !(Number.isFinite(olderThanMs) && olderThanMs >= 0))
      throw invalid(`olderThanMs must be a number of 0 or more, not ${shown(olderThanMs)}`);
    this.#failedByMs = olderThanMs === undefined ? Number.POSITIVE_INFINITY : nowMs - olderThanMs;
    this.#ids = ids && new Set(ids);
    this.#errorIncludes = errorIncludes ?? '';
    this.#positions = positions
      ?.map(parsePosition)
      .sort((a, b) => a.partition - b.partition || a.offset - b.offset);
  }

  /** The hashes of the selected ids, unless the positions are known already. */
  get idHashes(): number[] | undefined {
    return this.#ids && !this.#positions ? [...this.#ids].map(deadLetterIdHash) : undefined;
  }

  /** Returns the first selected offset of a partition from `offset` on, or infinity. */
  skip(partition: number, offset: number): number {
    const positions = this.#positions;
    if (positions === undefined) return offset;
    const next =
      positions[firstIndex(positions, (at) => (at.partition - partition || at.offset - offset) >= 0)];
    return next?.partition === partition ? next.offset : Number.POSITIVE_INFINITY;
  }

  /** Checks the id, the error and the age. Positions are applied by `skip`. */
  matches({ id, error, failedAtMs }: Pick<DeadLetter, 'id' | 'error' | 'failedAtMs'>): boolean {
    return (
      (this.#ids?.has(id) ?? true) && error.includes(this.#errorIncludes) && failedAtMs <= this.#failedByMs
    );
  }
}
