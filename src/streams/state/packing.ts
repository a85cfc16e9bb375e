/**
 * Converts the text of `encodeState` to the value of a record in an internal topic, and back. It is UTF-8, except
 * that long base64 is written as raw bytes, so that bytes that fit into an input record also fit here.
 *
 * Packed form: `text (0xff length bytes text)*`, where `length` is a big-endian 32-bit integer.
 */

import { string } from '../../core/client/serde.ts';
import { readUint32, writeInt32 } from '../../core/protocol/bytes/bytes.ts';
import { base64Of, bytesOfBase64 } from '../../values/base64.ts';
import { HEX_BYTES_MAX } from './codec.ts';

/** Starts a raw section. This byte never occurs in UTF-8. */
const RAW_MARKER = 0xff;
/** The marker and the length. */
const RAW_HEADER_BYTES = 5;
/** Captures CONTENT in `{"$":["base64","CONTENT"]}`, which is how `encodeState` writes long bytes. */
const BASE64_CONTENT = /(?<=\{"\$":\["base64",")([^"]*)/;

const encodeUtf8 = (text: string): Uint8Array => string.serialize(text, '');
const decodeUtf8 = (bytes: Uint8Array): string => string.deserialize(bytes, '');

/** Returns the packed form of a result of `encodeState`. */
export function packState(text: string): Uint8Array {
  const mayHaveLongBytes = text.length > HEX_BYTES_MAX && text[0] === '$';
  if (!mayHaveLongBytes) return encodeUtf8(text);
  // `split` puts the captured contents at the odd indexes, between the surrounding texts.
  const parts = text
    .split(BASE64_CONTENT)
    .flatMap((part, index) => (index % 2 === 1 ? packBase64(part) : [encodeUtf8(part)]));
  const packed = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let position = 0;
  for (const part of parts) {
    packed.set(part, position);
    position += part.length;
  }
  return packed;
}

/** Returns the header and the bytes of a raw section. Content that is short, or not exactly base64, stays text. */
function packBase64(content: string): Uint8Array[] {
  const raw = bytesOfBase64(content);
  if (!raw || raw.length <= HEX_BYTES_MAX) return [encodeUtf8(content)];
  const header = new Uint8Array(RAW_HEADER_BYTES);
  header[0] = RAW_MARKER;
  writeInt32(header, 1, raw.length);
  return [header, raw];
}

/**
 * Restores the text that `packState` was given.
 * @throws TypeError if the bytes are not the result of `packState`
 */
export function unpackState(packed: Uint8Array): string {
  if (packed.length <= HEX_BYTES_MAX) return textOf(packed);
  let text = '';
  let textStart = 0;
  let markerAt = packed.indexOf(RAW_MARKER);
  while (markerAt >= 0) {
    text += decodeUtf8(packed.subarray(textStart, markerAt));
    const rawStart = markerAt + RAW_HEADER_BYTES;
    const rawEnd = rawStart + readUint32(packed, markerAt + 1);
    // At least the closing quote follows a raw section.
    const isComplete = rawEnd < packed.length;
    if (!isComplete) throw new TypeError('the stored value is truncated');
    text += base64Of(packed.subarray(rawStart, rawEnd));
    textStart = rawEnd;
    markerAt = packed.indexOf(RAW_MARKER, textStart);
  }
  return text + decodeUtf8(packed.subarray(textStart));
}

const SHORT_BYTES_MAX = 16;
/** A reusable argument list of `String.fromCharCode` for each short length. */
const CHAR_CODES = Array.from({ length: SHORT_BYTES_MAX + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/**
 * Decodes UTF-8 strictly. Short ASCII, such as a key or a number, bypasses the TextDecoder, whose call costs more
 * than the decoding. See docs/internals/tuning.md for the gain.
 */
export function textOf(bytes: Uint8Array): string {
  const { length } = bytes;
  if (length > SHORT_BYTES_MAX) return decodeUtf8(bytes);
  const charCodes = CHAR_CODES[length];
  for (let i = 0; i < length; i++) {
    const isAscii = bytes[i] < 0x80;
    if (!isAscii) return decodeUtf8(bytes);
    charCodes[i] = bytes[i];
  }
  return String.fromCharCode.apply(undefined, charCodes);
}
