import { decompress } from '../../../../src/core/protocol/codecs/decompression.ts';
import {
  compressionOf,
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
} from '../../../../src/core/protocol/records/record-batch.ts';

const BATCH_LENGTH_AT = 8;
const BATCH_LENGTH_END = 12;

/** Keeps everything that a user receives, by the API or route that sent it, and searches it for a marker. */
export class Transcript {
  readonly #sources = new Map<string, Buffer[][]>();

  /** Adds a message, and returns the list of its parts, to which a stream can add more. */
  add(source: string, bytes: Uint8Array): Buffer[] {
    const parts = [Buffer.from(bytes)];
    if (!this.#sources.has(source)) this.#sources.set(source, []);
    this.#sources.get(source)?.push(parts);
    return parts;
  }

  /** Returns the sources that sent the marker, as text, base64 or hexadecimal, and compressed or not. */
  sourcesOf(marker: string): string[] {
    const forms = formsOf(Buffer.from(marker));
    const contains = (parts: Buffer[]) =>
      expansionsOf(Buffer.concat(parts)).some((bytes) => forms.some((form) => bytes.includes(form)));
    return [...this.#sources]
      .flatMap(([source, messages]) => (messages.some(contains) ? [source] : []))
      .sort();
  }
}

function formsOf(marker: Buffer): string[] {
  // Base64 depends on the position, in groups of three bytes. The last group also depends on what follows.
  const inBase64 = [0, 1, 2].flatMap((skipped) =>
    (['base64', 'base64url'] as const).map((encoding) =>
      marker.subarray(skipped).toString(encoding).slice(0, -4),
    ),
  );
  return [marker.toString(), marker.toString('hex'), ...inBase64];
}

/**
 * Returns a message and the decompressed bytes of all record batches in it.
 * Batches are found by their shape, so that neither an unknown field nor a wrong record count can hide one.
 */
function expansionsOf(message: Buffer): Buffer[] {
  const expansions = [message];
  for (let at = 0; at + RECORD_BATCH_HEADER_BYTES <= message.length; at++) {
    if (message[at + FIELD.magic] !== RECORD_BATCH_MAGIC) continue;
    const length = BATCH_LENGTH_END + message.readInt32BE(at + BATCH_LENGTH_AT);
    if (length <= RECORD_BATCH_HEADER_BYTES || at + length > message.length) continue;
    const batch = message.subarray(at, at + length);
    try {
      const body = batch.subarray(RECORD_BATCH_HEADER_BYTES);
      if (compressionOf(batch) > 0) expansions.push(Buffer.from(decompress(compressionOf(batch), body)));
    } catch {
      // The bytes only resembled a batch.
    }
  }
  return expansions;
}
