/**
 * Native compression codecs, from Node's zlib and from prebuilt addons. A loader returns undefined if its
 * codec is unavailable, and the protocol layer then falls back to JavaScript. The build hides the addons from
 * an application's bundler, which could not include them.
 */

import type { Logger } from './ports.ts';
import { importAddon } from './process/addons.ts';

interface Compressor {
  compress(bytes: Uint8Array, level?: number): Uint8Array;
}

export interface BoundedCompressor extends Compressor {
  decompress(bytes: Uint8Array, bytesMax: number): Uint8Array;
}

export interface PlainCompressor extends Compressor {
  /** Decompresses without a size limit, so the caller must check the decompressed size first. */
  uncompress(bytes: Uint8Array): Uint8Array;
}

/** The zstd functions of `node:zlib`. */
interface ZstdOfZlib {
  readonly constants: { readonly ZSTD_c_compressionLevel: number };
  zstdCompressSync(bytes: Uint8Array, options: { params?: { [parameter: number]: number } }): Uint8Array;
  zstdDecompressSync(bytes: Uint8Array, options: { maxOutputLength: number }): Uint8Array;
}

export async function nativeGzip(): Promise<BoundedCompressor> {
  const { gzipSync, gunzipSync } = await import('node:zlib');
  return {
    compress: (bytes, level) => plain(gzipSync(bytes, level === undefined ? {} : { level })),
    decompress: (bytes, bytesMax) => plain(gunzipSync(bytes, { maxOutputLength: Math.max(1, bytesMax) })),
  };
}

/** Loads the zstd codec of `node:zlib`. Returns undefined in a runtime whose `node:zlib` lacks it. */
export async function nativeZstd(): Promise<BoundedCompressor | undefined> {
  return zstdOfZlib(await import('node:zlib'));
}

export function zstdOfZlib(zlib: object): BoundedCompressor | undefined {
  if (!hasZstd(zlib)) return undefined;
  const { constants, zstdCompressSync, zstdDecompressSync } = zlib;
  return {
    compress: (bytes, level) =>
      plain(
        zstdCompressSync(
          bytes,
          level === undefined ? {} : { params: { [constants.ZSTD_c_compressionLevel]: level } },
        ),
      ),
    decompress: (bytes, bytesMax) =>
      plain(zstdDecompressSync(bytes, { maxOutputLength: Math.max(1, bytesMax) })),
  };
}

const hasZstd = (zlib: object): zlib is ZstdOfZlib => 'zstdCompressSync' in zlib;

/** Loads a codec for raw Snappy blocks, without framing. */
export async function nativeSnappy(logger: Logger): Promise<PlainCompressor | undefined> {
  try {
    const { compressSync, uncompressSync } = await importAddon<typeof import('snappy')>('snappy');
    return selfTested({
      compress: (bytes) => plain(compressSync(bytes)),
      uncompress: (bytes) => plain(uncompressSync(bytes) as Buffer),
    });
  } catch (err) {
    logger.debug({ err }, 'Native Snappy is unavailable; using the slower JavaScript codec');
    return undefined;
  }
}

/** Loads a codec for complete LZ4 frames. */
export async function nativeLz4(logger: Logger): Promise<PlainCompressor | undefined> {
  try {
    const { compressFrameSync, decompressFrameSync } =
      await importAddon<typeof import('lz4-napi')>('lz4-napi');
    return selfTested({
      compress: (bytes) => plain(compressFrameSync(asBuffer(bytes))),
      uncompress: (bytes) => plain(decompressFrameSync(asBuffer(bytes))),
    });
  } catch (err) {
    logger.debug({ err }, 'Native LZ4 is unavailable; using the slower JavaScript codec');
    return undefined;
  }
}

/** Returns the codec after a round-trip test, so that a broken addon cannot corrupt records. */
function selfTested(codec: PlainCompressor): PlainCompressor {
  const text = new TextEncoder().encode('what goes in comes out, what goes in comes out');
  const back = codec.uncompress(codec.compress(text));
  if (back.length !== text.length || back.some((byte, i) => byte !== text[i])) {
    throw new Error('the native codec failed its round-trip test');
  }
  return codec;
}

const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/**
 * Converts a Buffer to a plain Uint8Array over the same memory. Callers expect `slice` to copy, but on a
 * Buffer it returns a view.
 */
const plain = (bytes: Uint8Array): Uint8Array => new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
