/** Converts text to UTF-8, handling byte order marks, UTF-16 and legacy code pages. */

import { TextDecoder } from 'node:util';

/**
 * The supported character sets. `latin1` is read as Windows-1252, as browsers do, because files labelled
 * Latin-1 often contain the euro sign and curly quotes.
 */
export const TEXT_ENCODINGS = [
  'utf-8',
  'utf-16le',
  'utf-16be',
  'windows-1252',
  'latin1',
  'windows-1250',
  'windows-1251',
  'shift_jis',
  'gb18030',
  'big5',
  'euc-kr',
] as const;
export type TextEncoding = (typeof TEXT_ENCODINGS)[number];

interface Start {
  readonly encoding: TextEncoding;
  readonly markBytes: number;
}

const NOTHING = new Uint8Array(0);
const MARKS: readonly (readonly [TextEncoding, Buffer])[] = [
  ['utf-8', Buffer.of(0xef, 0xbb, 0xbf)],
  ['utf-16le', Buffer.of(0xff, 0xfe)],
  ['utf-16be', Buffer.of(0xfe, 0xff)],
];

/** Decodes the text of a file. @throws Error naming the line that cannot be decoded */
export function textOf(bytes: Uint8Array): string {
  const { encoding, markBytes } = startOf(bytes, 'utf-8');
  return new TextReader(encoding).read(bytes.subarray(markBytes), true);
}

/**
 * Converts a text stream to UTF-8 and removes any byte order mark. The encoding that the mark indicates
 * overrides `expected`. Input that is already UTF-8 is not validated here: the caller validates each line,
 * which is cheaper and gives a line number to report.
 */
export async function* utf8Of(
  input: AsyncIterable<Uint8Array>,
  expected: TextEncoding = 'utf-8',
): AsyncGenerator<Uint8Array> {
  let decode: Recoding | undefined;
  for await (const chunk of bufferByteOrderMark(input)) {
    if (decode) {
      yield decode(chunk);
      continue;
    }
    const { encoding, markBytes } = startOf(chunk, expected);
    decode = encoding === 'utf-8' ? (bytes) => bytes : recoding(encoding);
    yield decode(chunk.subarray(markBytes));
  }
  if (decode) yield decode(NOTHING, true);
}

type Recoding = (bytes: Uint8Array, isLast?: boolean) => Uint8Array;

function recoding(encoding: TextEncoding): Recoding {
  const reader = new TextReader(encoding);
  return (bytes, isLast) => Buffer.from(reader.read(bytes, isLast));
}

/** Decodes a text stream chunk by chunk, and reports the line number of any invalid bytes. */
class TextReader {
  readonly #encoding: TextEncoding;
  readonly #strict: TextDecoder;
  /** A second decoder, used to locate the invalid line: it emits U+FFFD where the strict decoder throws. */
  readonly #lenient: TextDecoder;
  #line = 1;

  constructor(encoding: TextEncoding) {
    this.#encoding = encoding;
    this.#strict = new TextDecoder(encoding, { fatal: true, ignoreBOM: true });
    this.#lenient = new TextDecoder(encoding, { ignoreBOM: true });
  }

  read(bytes: Uint8Array, isLast = false): string {
    const text = this.#lenient.decode(bytes, { stream: !isLast });
    try {
      this.#strict.decode(bytes, { stream: !isLast });
    } catch {
      const line = this.#line + lineEnds(text.slice(0, text.indexOf('\ufffd')));
      throw new Error(`line ${line} is not ${this.#encoding}`);
    }
    this.#line += lineEnds(text);
    return text;
  }
}

const lineEnds = (text: string): number => text.split('\n').length - 1;

function startOf(bytes: Uint8Array, expected: TextEncoding): Start {
  for (const [encoding, mark] of MARKS)
    if (mark.equals(bytes.subarray(0, mark.length))) return { encoding, markBytes: mark.length };
  return { encoding: expected === 'utf-8' && isUtf16(bytes) ? 'utf-16le' : expected, markBytes: 0 };
}

/** Detects UTF-16LE without a byte order mark: every second byte of the first line is zero. */
function isUtf16(bytes: Uint8Array): boolean {
  const end = bytes.indexOf(0x0a);
  return (
    end > 0 &&
    bytes[end + 1] === 0 &&
    bytes.subarray(0, end + 2).every((byte, at) => (byte === 0) === (at % 2 === 1))
  );
}

/** Removes the byte order mark that UTF-8 text may begin with. */
export function unmarked(text: Uint8Array): Uint8Array {
  return text[0] === 0xef && text[1] === 0xbb && text[2] === 0xbf ? text.subarray(3) : text;
}

/**
 * Joins the first chunks of a stream so that a byte order mark is never split across chunks. It waits for
 * more bytes only while the input could be an incomplete mark, so that interactive input is not delayed.
 */
async function* bufferByteOrderMark(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let start: Uint8Array | undefined = NOTHING;
  for await (const chunk of input) {
    if (start === undefined) {
      yield chunk;
      continue;
    }
    const joined: Uint8Array = start.length === 0 ? chunk : Buffer.concat([start, chunk]);
    const mayBecomeMark = MARKS.some(
      ([, mark]) => joined.length < mark.length && mark.subarray(0, joined.length).equals(joined),
    );
    start = mayBecomeMark ? joined : undefined;
    if (!mayBecomeMark) yield joined;
  }
  if (start !== undefined && start.length > 0) yield start;
}
