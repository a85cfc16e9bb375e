/** The keys of a tree are tuples. Their encoding sorts bytewise as the tuples do, with numbers before texts. */

import { javascriptDigests } from '../../core/platform/crypto/sha256.ts';

/** Sorts after every other part, so `[...prefix, END]` follows all keys with that prefix. It is never stored. */
export const END = null;
export type Key = readonly (string | number | typeof END)[];

/** A longer text is stored as its start and its digest, so it cannot be read back from a key. */
export const KEY_TEXT_CHARS_MAX = 256;
const TAG = { number: 1, text: 2, end: 255 };
/** Valid Unicode has no lone surrogate, so a shortened text equals no other. */
const DIGEST_MARK = '\udc00';
const float = new DataView(new ArrayBuffer(8));

/** Writes a key at the start of `bytes`, and returns its length. */
export function writeKey(key: Key, bytes: Uint8Array, view: DataView): number {
  let at = 0;
  for (let index = 0; index < key.length; index++) {
    const part = key[index];
    if (typeof part === 'number') {
      bytes[at] = TAG.number;
      // The addition turns -0 into 0.
      view.setFloat64(at + 1, part + 0);
      if (part < 0) invert(view, at + 1);
      else bytes[at + 1] = (bytes[at + 1] as number) | 0x80;
      at += 9;
    } else if (typeof part === 'string') {
      bytes[at] = TAG.text;
      at = writeText(part.length > KEY_TEXT_CHARS_MAX ? shortened(part) : part, bytes, at + 1);
    } else bytes[at++] = TAG.end;
  }
  return at;
}

export function readKey(view: DataView, start: number, end: number): Key {
  const key: (string | number)[] = [];
  for (let at = start; at < end;) {
    if (view.getUint8(at++) === TAG.number) {
      const high = view.getInt32(at);
      float.setInt32(0, high & 0x7fff_ffff);
      float.setInt32(4, view.getInt32(at + 4));
      if (high >= 0) invert(float, 0);
      key.push(float.getFloat64(0));
      at += 8;
      continue;
    }
    const units: number[] = [];
    for (let byte = view.getUint8(at++); byte !== 0; byte = view.getUint8(at++)) {
      units.push(byte < 255 ? byte - 1 : view.getUint16(at));
      if (byte === 255) at += 2;
    }
    key.push(String.fromCharCode.apply(undefined, units));
  }
  return key;
}

export function isSameKey(a: Key | undefined, b: Key | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return a.length === b.length;
}

/** A zero ends the text, so each UTF-16 unit is stored as its successor, or after the byte 255. */
function writeText(text: string, bytes: Uint8Array, start: number): number {
  let at = start;
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit < 254) bytes[at++] = unit + 1;
    else {
      bytes[at++] = 255;
      bytes[at++] = unit >> 8;
      bytes[at++] = unit;
    }
  }
  bytes[at] = 0;
  return at + 1;
}

function shortened(text: string): string {
  const digest = Buffer.from(javascriptDigests.hash('sha256', Buffer.from(text, 'utf16le'))).toString('hex');
  return `${text.slice(0, KEY_TEXT_CHARS_MAX - digest.length - 2)} ${DIGEST_MARK}${digest}`;
}

function invert(view: DataView, at: number): void {
  view.setInt32(at, ~view.getInt32(at));
  view.setInt32(at + 4, ~view.getInt32(at + 4));
}
