/**
 * The msgpack encoder of the browser bundles, where msgpackr would add 5 kB compressed. A page encodes only the small
 * heads of its requests, so this encoder uses few formats, and not always the shortest one.
 */

const encoder = new TextEncoder();
const float = new DataView(new ArrayBuffer(8));

/** Encodes nested arrays into a new buffer that starts with `reservedBytes` zero bytes. */
export function packArrays(tree: unknown, reservedBytes = 0): Uint8Array {
  const out: number[] = new Array(reservedBytes).fill(0);
  // The conversion to a Uint8Array keeps the low eight bits of each number.
  const int32 = (format: number, value: number) =>
    out.push(format, value >> 24, value >> 16, value >> 8, value);
  const append = (bytes: Uint8Array) => {
    for (const byte of bytes) out.push(byte);
  };
  const write = (value: unknown): void => {
    if (value === null) out.push(0xc0);
    else if (typeof value === 'boolean') out.push(value ? 0xc3 : 0xc2);
    else if (typeof value === 'number') {
      if (value !== (value | 0)) {
        float.setFloat64(0, value);
        out.push(0xcb);
        append(new Uint8Array(float.buffer));
      } else if (value >= -32 && value < 128) out.push(value);
      else int32(0xd2, value);
    } else if (Array.isArray(value)) {
      if (value.length < 16) out.push(0x90 | value.length);
      else int32(0xdd, value.length);
      for (const item of value) write(item);
    } else {
      const isText = typeof value === 'string';
      const bytes = isText ? encoder.encode(value) : (value as Uint8Array);
      int32(isText ? 0xdb : 0xc6, bytes.length);
      append(bytes);
    }
  };
  write(tree);
  return new Uint8Array(out);
}
