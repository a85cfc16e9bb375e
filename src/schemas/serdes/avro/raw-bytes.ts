/**
 * With the top-level schema `bytes`, Confluent's serializers omit Avro's length prefix, but earlier Odradek
 * releases wrote it. A value that starts with the length of its remaining bytes is therefore ambiguous. It is
 * treated as length-prefixed unless a header marks it as raw.
 */

import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import { Input, Output, type Writer } from '../bytes.ts';

const RAW = Uint8Array.of(0x72, 0x61, 0x77);

const markerName = (isKey: boolean): string => (isKey ? '__key_avro_bytes' : '__value_avro_bytes');

export const rawMarker = (isKey: boolean): RecordHeader => ({ key: markerName(isKey), value: RAW });

export const isMarkedRaw = (headers: readonly RecordHeader[], isKey: boolean): boolean =>
  headers.some(({ key }) => key === markerName(isKey));

/** Wraps a writer of Avro `bytes` so that it omits the length prefix. */
export function withoutLength<T>(write: Writer<T>): Writer<T> {
  return (value, output, at) => {
    const framed = new Input(output.upTo(write(value, output, at)), at);
    return output.raw(at, framed.raw(framed.length()));
  };
}

/** Returns the payload in the standard encoding of Avro `bytes`, adding the length prefix if it is missing. */
export function withLength(payload: Input, isRaw: boolean, onAmbiguous?: () => void): Input {
  const bytes = payload.rest();
  if ((!isRaw || onAmbiguous) && beginsWithLength(bytes)) {
    onAmbiguous?.();
    if (!isRaw) return payload;
  }
  const output = new Output();
  return new Input(output.upTo(output.raw(output.long(0, bytes.length), bytes)), 0);
}

function beginsWithLength(bytes: Uint8Array): boolean {
  const input = new Input(bytes, 0);
  try {
    return input.long() === input.left;
  } catch {
    return false;
  }
}
