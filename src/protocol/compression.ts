/**
 * The registry of compression codecs, by Kafka's ids. A broker decompresses a batch to validate it, and
 * stores it as it came. Codecs are loaded on demand, since not every program needs
 * each, and used synchronously from then on: `codecs/native.ts` loads native ones, `codecs/javascript.ts`
 * those that run anywhere.
 */

import { KafkaError } from './errors.ts';

export const COMPRESSION = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;
export type CompressionName = keyof typeof COMPRESSION;
export type CompressionId = (typeof COMPRESSION)[CompressionName];

/** The most bytes that the records of a compressed batch may take once they are decompressed. */
export const OPENED_BYTES_MAX = 64 * 1024 * 1024;

/** Receives a fixed cost, as the number of output bytes that take about as long to decode. It throws to stop the codec. */
export type ChargeOverhead = (bytes: number) => void;

export interface Codec {
  /**
   * `level` sets how hard a codec tries, if it has levels (gzip 1 to 9, zstd 1 to 22). Without it, the codec
   * uses its own default.
   */
  compress(bytes: Uint8Array, level?: number): Uint8Array;
  /**
   * Stops with an error as soon as the output grows beyond `bytesMax`: a small batch may be a bomb. Frames and blocks
   * cost time even if they are empty, so each is reported to `charge` before it is decoded.
   */
  decompress(bytes: Uint8Array, bytesMax: number, charge?: ChargeOverhead): Uint8Array;
  /** Returns the codec that compresses as well, where this one does not because that takes much more memory. */
  whole?(): Promise<Codec>;
}

/** Makes the codec of one id (never that of `none`). */
export type CodecLoader = (id: CompressionId) => Promise<Codec>;

const codecs = new Map<number, Codec>();
const loading = new Map<number, Promise<void>>();
let loader: CodecLoader | undefined;

export function setCodec(id: CompressionId, codec: Codec): void {
  codecs.set(id, codec);
}

/**
 * Sets the loader of codecs for this platform. Only the first call counts, since all clients of a process
 * share the codecs.
 */
export function setCodecLoader(load: CodecLoader): void {
  loader ??= load;
}

/** True if batches of this compression can be read right now. */
export function hasCodec(id: number): boolean {
  return id === COMPRESSION.none || codecs.has(id);
}

/** Loads a codec to read with. Rejects with `UNSUPPORTED_COMPRESSION_TYPE` if there is none. */
export async function loadCodec(id: number): Promise<void> {
  if (hasCodec(id)) return;
  if (loader === undefined || !isCompressionId(id)) throw unsupported(id);
  let pending = loading.get(id);
  if (pending === undefined) {
    pending = loader(id).then((codec) => setCodec(id, codec));
    loading.set(id, pending);
    // A codec that failed to load may be tried again, since a browser loads it over the network.
    void pending.catch(() => {}).finally(() => loading.delete(id));
  }
  try {
    await pending;
  } catch (cause) {
    throw unsupported(id, cause);
  }
}

/** True if batches of this compression can be written right now. */
export function hasCompressor(id: number): boolean {
  return hasCodec(id) && codecs.get(id)?.whole === undefined;
}

/** Loads a codec to read and write with. Rejects as `loadCodec` does. */
export async function loadCompressor(id: number): Promise<void> {
  await loadCodec(id);
  try {
    const whole = await codecs.get(id)?.whole?.();
    if (whole) codecs.set(id, whole);
  } catch (cause) {
    throw unsupported(id, cause);
  }
}

/** Returns a loaded codec. Throws `UNSUPPORTED_COMPRESSION_TYPE` if it is not loaded: see `loadCodec` and `loadCompressor`. */
export function codecOf(id: number): Codec {
  const codec = codecs.get(id);
  if (codec) return codec;
  throw unsupported(id);
}

function isCompressionId(id: number): id is CompressionId {
  return Object.values(COMPRESSION).some((known) => known === id);
}

function unsupported(id: number, cause?: unknown): KafkaError {
  const name = Object.entries(COMPRESSION).find(([, known]) => known === id)?.[0] ?? `id ${id}`;
  const why = cause === undefined ? 'no codec is installed' : 'the codec could not be loaded';
  return new KafkaError('UNSUPPORTED_COMPRESSION_TYPE', `${why} for compression ${name}`, { cause });
}
