/** Splits the input into records: by line, by a custom delimiter, or not at all. */

import { isUtf8 } from 'node:buffer';
import {
  TEXT_ENCODINGS,
  type TextEncoding,
  unmarked,
  utf8Of,
} from '../../core/platform/text/text-encoding.ts';
import { unescaped } from '../escapes.ts';
import { asBuffer } from '../record-json.ts';
import { UsageError } from '../run.ts';
import { type Encoding, hasRows, type InputFormat } from './line-parser.ts';
import { linesOf, wholeOf } from './lines.ts';

export interface PiecesOptions {
  readonly input?: InputFormat | undefined;
  readonly delimiter?: string | undefined;
  readonly encoding?: Encoding | undefined;
}

type Stream = AsyncIterable<Uint8Array>;
type Pieces = AsyncGenerator<Uint8Array[]>;

/**
 * Returns a function that splits the input. Lines are decoded as UTF-8, unless a byte order mark indicates
 * another encoding. With a custom delimiter or `--input whole`, the bytes are left unchanged, which allows
 * binary values. An explicit `--encoding` applies in all cases.
 * @throws UsageError
 */
export function piecesOf(options: PiecesOptions, bytesMax: number): (stream: Stream) => Pieces {
  const { input, delimiter, encoding = 'text' } = options;
  if (input === 'csv' && delimiter !== undefined)
    throw new UsageError('--delimiter separates records; use --csv-separator to separate cells');
  if ((input === 'whole' || hasRows(input)) && delimiter !== undefined)
    throw new UsageError(`--delimiter is for lines, and --input ${input} has none`);
  const end = delimiter === undefined ? undefined : unescaped(delimiter, '--delimiter');
  if (end?.length === 0) throw new UsageError('--delimiter is empty');
  const split = (stream: Stream) =>
    input === 'whole' ? wholeOf(stream, bytesMax) : linesOf(stream, bytesMax, end);
  if (encoding === 'bytes') return split;
  if (isVerbatim(options)) return input === 'whole' ? split : (stream) => withoutMark(split(stream));
  return (stream) => checked(split(utf8Of(stream, textEncodingOf(encoding))));
}

/** Returns whether the input is sent as raw bytes, without decoding or decompression. */
export function isVerbatim({ input, delimiter = '\n', encoding = 'text' }: PiecesOptions): boolean {
  const areLines =
    input !== 'whole' && /^\r?\n$/.test(asBuffer(unescaped(delimiter, '--delimiter')).toString());
  return encoding === 'bytes' || (encoding === 'text' && !areLines);
}

export const textEncodingOf = (encoding: Encoding | undefined): TextEncoding =>
  TEXT_ENCODINGS.find((each) => each === encoding) ?? 'utf-8';

/**
 * Checks that lines are UTF-8 and removes byte order marks. Later lines may begin with one too, where files
 * were joined with `cat`.
 */
async function* checked(pieces: Pieces): Pieces {
  let number = 0;
  for await (const lines of pieces) {
    yield lines.map((line) => {
      number++;
      if (!isUtf8(line)) throw new Error(notUtf8(line, number));
      return unmarked(line);
    });
  }
}

function notUtf8(line: Uint8Array, number: number): string {
  const text = asBuffer(line).toString();
  const at = text.indexOf('\ufffd');
  const excerpt = text.slice(Math.max(0, at - 20), at + 20);
  return `line ${number} is not UTF-8: ${excerpt} (name the encoding, such as --encoding windows-1252, or send the bytes as they are with --encoding bytes)`;
}

/**
 * Removes a byte order mark from the start of the input, where it would otherwise become part of the first
 * record.
 */
async function* withoutMark(pieces: Pieces): Pieces {
  let isFirst = true;
  for await (const some of pieces) {
    yield isFirst ? some.map((piece, i) => (i === 0 ? unmarked(piece) : piece)) : some;
    isFirst = false;
  }
}
