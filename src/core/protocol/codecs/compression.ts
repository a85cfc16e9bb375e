/**
 * The registry of compression codecs, keyed by Kafka's codec ids. A broker decompresses a batch to validate
 * it but stores the original bytes. Codecs are loaded asynchronously on demand and used synchronously
 * afterwards. `codecs/native.ts` loads the native ones and `codecs/javascript.ts` the portable ones.
 */

import { KafkaError } from '../errors/errors.ts';

export const COMPRESSION = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;
export type CompressionName = keyof typeof COMPRESSION;
export type CompressionId = (typeof COMPRESSION)[CompressionName];

/** The maximum decompressed size of a batch. */
export const DECOMPRESSED_BYTES_MAX = 64 * 1024 * 1024;

/**
 * A callback through which a codec counts the setup work for a frame or block against the decompression
 * limit. `bytes` is the amount of output that would take equally long to decode. The callback throws if the
 * limit is exceeded.
 */
export type ChargeOverhead = (bytes: number) => void;

export interface Codec {
  /**
   * `level` is the compression level (gzip: 1 to 9, zstd: 1 to 22). If it is omitted, the codec's default
   * applies.
   */
  compress(bytes: Uint8Array, level?: number): Uint8Array;
  /**
   * Throws as soon as the output exceeds `bytesMax`, to stop decompression bombs. Even empty frames and
   * blocks cost time, so each is reported to `charge` before it is decoded.
   */
  decompress(bytes: Uint8Array, bytesMax: number, charge?: ChargeOverhead): Uint8Array;
  /** Loads the full codec. Present only on a codec that was loaded without its compressor to save memory. */
  whole?(): Promise<Codec>;
}

/** Loads the codec with the given id. Never called for `none`. */
export type CodecLoader = (id: CompressionId) => Promise<Codec>;

const codecs = new Map<number, Codec>();
const loading = new Map<number, Promise<void>>();

/** Copies of the package share the loader: under tsx, one copy creates the client, and another the streams that use it. */
const LOADER = Symbol.for('odradek.codecLoader');
const scope = globalThis as { [LOADER]?: CodecLoader };
let ownLoader: CodecLoader | undefined;

export function setCodec(id: CompressionId, codec: Codec): void {
  codecs.set(id, codec);
}

/**
 * Sets the platform's codec loader. Later calls are ignored, since all clients in a process share the codecs.
 */
export function setCodecLoader(load: CodecLoader): void {
  ownLoader ??= load;
  scope[LOADER] ??= load;
}

/** Returns whether this codec is loaded for decompression. */
export function hasCodec(id: number): boolean {
  return id === COMPRESSION.none || codecs.has(id);
}

/** Loads a codec for decompression. Rejects with `UNSUPPORTED_COMPRESSION_TYPE` if it is unavailable. */
export async function loadCodec(id: number): Promise<void> {
  if (hasCodec(id)) return;
  const loader = ownLoader ?? scope[LOADER];
  if (loader === undefined || !isCompressionId(id)) throw unsupported(id);
  let pending = loading.get(id);
  if (pending === undefined) {
    pending = loader(id).then((codec) => setCodec(id, codec));
    loading.set(id, pending);
    // Forget the attempt once it settles, so that a later call can retry after a failure. Browsers download
    // codecs, so a failure may be temporary.
    void pending.catch(() => {}).finally(() => loading.delete(id));
  }
  try {
    await pending;
  } catch (cause) {
    throw unsupported(id, cause);
  }
}

/** Returns whether this codec is loaded for compression. */
export function hasCompressor(id: number): boolean {
  return hasCodec(id) && codecs.get(id)?.whole === undefined;
}

/** Loads a codec for both compression and decompression. Rejects like `loadCodec`. */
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
  const detail = cause === undefined ? '' : `: ${cause}`;
  return new KafkaError('UNSUPPORTED_COMPRESSION_TYPE', `${why} for compression ${name}${detail}`, { cause });
}
