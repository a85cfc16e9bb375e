/**
 * Converts the text of `encodeState` to the value of a record in an internal topic, and back. It is UTF-8, except
 * that long base64 is written as raw bytes, so that bytes that fit into an input record also fit here.
 */

import { string } from '../../client/serde.ts';
import { readUint32, writeInt32 } from '../../protocol/bytes/bytes.ts';
import { base64Of, bytesOfBase64 } from '../../values/base64.ts';
import { HEX_BYTES_MAX } from './codec.ts';

/** Precedes the length of raw bytes. It never occurs in UTF-8. */
const RAW = 0xff;
const HEADER_BYTES = 5;
const SHORT_BYTES_MAX = 16;
/** A reusable argument list for each short length. */
const UNITS = Array.from({ length: SHORT_BYTES_MAX + 1 }, (_, length) => Array.from({ length }, () => 0));
const BASE64 = /(?<=\{"\$":\["base64",")([^"]*)/;

/** Decodes UTF-8 strictly. For a short key or number, the call of a TextDecoder costs more than the decoding. */
export function textOf(bytes: Uint8Array): string {
  const { length } = bytes;
  if (length > SHORT_BYTES_MAX) return string.deserialize(bytes, '');
  const units = UNITS[length];
  let bits = 0;
  for (let i = 0; i < length; i++) {
    units[i] = bytes[i];
    bits |= bytes[i];
  }
  return bits < 0x80 ? String.fromCharCode.apply(undefined, units) : string.deserialize(bytes, '');
}

export function packState(text: string): Uint8Array {
  if (text.length <= HEX_BYTES_MAX || text[0] !== '$') return string.serialize(text, '');
  const parts = text.split(BASE64).flatMap((part, i) => {
    const raw = i % 2 === 1 && bytesOfBase64(part);
    if (!raw || raw.length <= HEX_BYTES_MAX) return [string.serialize(part, '')];
    const header = Uint8Array.of(RAW, 0, 0, 0, 0);
    writeInt32(header, 1, raw.length);
    return [header, raw];
  });
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** @throws TypeError if the bytes are not the result of `packState` */
export function unpackState(bytes: Uint8Array): string {
  if (bytes.length <= HEX_BYTES_MAX) return textOf(bytes);
  let text = '';
  let at = 0;
  for (let header = bytes.indexOf(RAW); header >= 0; header = bytes.indexOf(RAW, at)) {
    text += string.deserialize(bytes.subarray(at, header), '');
    at = header + HEADER_BYTES + readUint32(bytes, header + 1);
    if (!(at < bytes.length)) throw new TypeError('the stored value is truncated');
    text += base64Of(bytes.subarray(header + HEADER_BYTES, at));
  }
  return text + string.deserialize(bytes.subarray(at), '');
}
