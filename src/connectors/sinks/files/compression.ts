import { createGzip } from 'node:zlib';
import { COMPRESSION, codecOf, loadCompressor } from '../../../core/protocol/codecs/compression.ts';
import { ScratchFile } from './scratch-file.ts';

export const COMPRESSIONS = ['gzip', 'zstd', 'none'] as const;
export type Compression = (typeof COMPRESSIONS)[number];

/** Returns a function that compresses one block of bytes with the given codec. */
export async function compressorOf(compression: Compression): Promise<(bytes: Uint8Array) => Uint8Array> {
  if (compression === 'none') return (bytes) => bytes;
  const id = COMPRESSION[compression];
  await loadCompressor(id);
  return (bytes) => codecOf(id).compress(bytes);
}

/** Compresses appended bytes into a scratch file. Calls must not overlap. */
export interface CompressedFile {
  /** The compressed size so far, excluding data that the compressor still buffers. */
  readonly bytes: number;
  /**
   * Compresses `bytes` and appends the result to the file. The caller may reuse `bytes` once the promise
   * resolves.
   */
  append(bytes: Uint8Array): Promise<void>;
  end(): Promise<ScratchFile>;
  drop(): Promise<void>;
}

export async function compressedFile(compression: Compression): Promise<CompressedFile> {
  if (compression === 'gzip') return gzipped(await ScratchFile.create());
  const compress = await compressorOf(compression);
  const file = await ScratchFile.create();
  return {
    get bytes() {
      return file.bytes;
    },
    // Each block can be compressed separately, because concatenated zstd frames form a valid zstd file.
    append: (bytes) => file.append(compress(bytes)),
    end: async () => file,
    drop: () => file.close(),
  };
}

/**
 * Compresses the whole file as one gzip stream. Compressing each block separately would produce a
 * multi-member gzip file, of which some readers read only the first member. Compression runs on Node's thread
 * pool.
 */
function gzipped(file: ScratchFile): CompressedFile {
  const gzip = createGzip();
  const written = (async () => {
    for await (const chunk of gzip) await file.append(chunk);
  })();
  // Prevent an unhandled rejection. The next call of `append` or `end` reports the write error.
  written.catch(() => {});
  return {
    get bytes() {
      return file.bytes;
    },
    append: (bytes) =>
      Promise.race([
        new Promise<void>((resolve, reject) => {
          gzip.write(bytes, (error) => (error ? reject(error) : resolve()));
        }),
        written,
      ]),
    async end() {
      gzip.end();
      await written;
      return file;
    },
    async drop() {
      gzip.destroy();
      await written.catch(() => {});
      await file.close();
    },
  };
}
