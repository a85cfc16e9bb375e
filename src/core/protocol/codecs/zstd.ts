/**
 * The Zstandard codec. It validates the frames, then decodes each natively if possible and otherwise in
 * JavaScript.
 */

import type { Codec } from './compression.ts';
import { joined, tooLarge } from './corrupt.ts';
import { ZstdDecoder } from './zstd-decoder.ts';
import { type ZstdFrame, zstdFrames } from './zstd-frames.ts';

let decoder: ZstdDecoder | undefined;

/**
 * Creates the zstd codec. The optional `native` function decodes one frame, and must throw if the output
 * exceeds `bytesMax`.
 */
export function zstdCodec(
  compress: Codec['compress'],
  native?: (frame: Uint8Array, bytesMax: number) => Uint8Array,
): Codec {
  const decode = (bytes: Uint8Array, frame: ZstdFrame, bytesMax: number): Uint8Array => {
    if (native) return native(bytes.subarray(frame.start, frame.end), bytesMax);
    decoder ??= new ZstdDecoder();
    return decoder.decode(bytes, frame, bytesMax);
  };
  return {
    compress,
    decompress(bytes, bytesMax, charge) {
      const chunks: Uint8Array[] = [];
      let totalBytes = 0;
      for (const frame of zstdFrames(bytes, bytesMax, charge)) {
        const chunk = decode(bytes, frame, bytesMax - totalBytes);
        totalBytes += chunk.length;
        if (totalBytes > bytesMax) throw tooLarge(bytesMax);
        chunks.push(chunk);
      }
      return joined(chunks, totalBytes);
    },
  };
}
