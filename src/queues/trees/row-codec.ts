/**
 * Encodes the fields of a row. A row must yield the same index keys after it is read, so every text is kept exactly.
 * msgpackr does not do that: it drops a leading byte order mark, and replaces lone surrogates.
 */

/** The tags of values. A tag from `small` on is a small natural number. */
const TAG = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  uint32: 4,
  float: 5,
  short: 6,
  utf8: 7,
  utf16: 8,
  bytes: 9,
  array: 10,
  object: 11,
  small: 12,
} as const;
const CONSTANTS = [undefined, null, false, true];
/** A loop writes a shorter Latin-1 text faster than a call of the runtime does. */
const SHORT_CHARS_MAX = 64;
const SCRATCH = Buffer.allocUnsafeSlow(128 * 1024);
const SCRATCH_VIEW = new DataView(SCRATCH.buffer);
const LONE_SURROGATE = /\p{Surrogate}/u;

let buffer = SCRATCH;
let view = SCRATCH_VIEW;
let at = 0;

/** The result is valid until the next row is packed or unpacked. */
export function packRow(fields: readonly unknown[]): Uint8Array {
  begin();
  write(fields);
  return new Uint8Array(view.buffer, 0, at);
}

/** The bytes must come from `packRow`, which the checksums of pages ensure. */
export function unpackRow<Fields>(bytes: Uint8Array): Fields {
  begin();
  reserve(bytes.length);
  buffer.set(bytes);
  return read() as Fields;
}

function begin(): void {
  buffer = SCRATCH;
  view = SCRATCH_VIEW;
  at = 0;
}

function reserve(length: number): void {
  if (at + length <= buffer.length) return;
  const grown = Buffer.allocUnsafeSlow(2 * at + length);
  buffer.copy(grown, 0, 0, at);
  buffer = grown;
  view = new DataView(grown.buffer);
}

function write(value: unknown): void {
  reserve(SHORT_CHARS_MAX + 2);
  if (value === undefined) buffer[at++] = TAG.undefined;
  else if (typeof value === 'number') writeNumber(value);
  else if (typeof value === 'boolean') buffer[at++] = value ? TAG.true : TAG.false;
  else if (typeof value === 'string') writeText(value);
  else if (value === null) buffer[at++] = TAG.null;
  else if (value instanceof Uint8Array) {
    buffer[at++] = TAG.bytes;
    writeNumber(value.length);
    reserve(value.length);
    buffer.set(value, at);
    at += value.length;
  } else {
    const items = Array.isArray(value) ? value : Object.entries(value);
    buffer[at++] = items === value ? TAG.array : TAG.object;
    writeNumber(items.length);
    for (let index = 0; index < items.length; index++) write(items[index]);
  }
}

function writeNumber(value: number): void {
  if (!Object.is(value >>> 0, value)) {
    buffer[at] = TAG.float;
    view.setFloat64(at + 1, value);
    at += 9;
  } else if (value + TAG.small > 255) {
    buffer[at] = TAG.uint32;
    view.setUint32(at + 1, value);
    at += 5;
  } else buffer[at++] = TAG.small + value;
}

function writeText(text: string): void {
  const { length } = text;
  let units = length <= SHORT_CHARS_MAX ? 0 : 256;
  for (let index = 0; index < length && units < 256; index++) {
    const unit = text.charCodeAt(index);
    buffer[at + 2 + index] = unit;
    units |= unit;
  }
  if (units < 256) {
    buffer[at] = TAG.short;
    buffer[at + 1] = length;
    at += 2 + length;
    return;
  }
  reserve(5 + 3 * length);
  const utf8Bytes = buffer.write(text, at + 5);
  const isExact = utf8Bytes === length || !LONE_SURROGATE.test(text);
  const bytes = isExact ? utf8Bytes : buffer.write(text, at + 5, 'utf16le');
  buffer[at] = isExact ? TAG.utf8 : TAG.utf16;
  view.setUint32(at + 1, bytes);
  at += 5 + bytes;
}

/** Returns the current position, and moves beyond that many bytes. */
function skip(length: number): number {
  at += length;
  return at - length;
}

function read(): unknown {
  const tag = buffer[at++] as number;
  if (tag >= TAG.small) return tag - TAG.small;
  if (tag <= TAG.true) return CONSTANTS[tag];
  if (tag === TAG.uint32) return view.getUint32(skip(4));
  if (tag === TAG.float) return view.getFloat64(skip(8));
  if (tag === TAG.short) return buffer.toString('latin1', skip(buffer[at++] as number), at);
  if (tag <= TAG.utf16)
    return buffer.toString(tag === TAG.utf8 ? 'utf8' : 'utf16le', skip(view.getUint32(skip(4))), at);
  const length = read() as number;
  if (tag === TAG.bytes) return new Uint8Array(buffer.subarray(skip(length), at));
  const items = new Array(length);
  for (let index = 0; index < length; index++) items[index] = read();
  return tag === TAG.array ? items : Object.fromEntries(items);
}
