/** The expensive part of `compression.type`. It exchanges only plain data, so it can run on a worker thread. */

import type { TopicCompression } from '../../../cluster/metadata/topic-config.ts';
import { codecOf, hasCompressor, loadCompressor } from '../../../protocol/codecs/compression.ts';

export interface CompressionJob extends TopicCompression {
  /** The uncompressed records of one batch. */
  readonly records: Uint8Array;
}

/** Returns the compressed records of each job. */
export async function compressAll(jobs: readonly CompressionJob[]): Promise<Uint8Array[]> {
  const bodies: Uint8Array[] = [];
  for (const { codec, level, records } of jobs) {
    if (!hasCompressor(codec)) await loadCompressor(codec);
    bodies.push(codecOf(codec).compress(records, level));
  }
  return bodies;
}

/** A message between threads copies the whole buffer behind a view, which can be far larger than the view. */
export const withOwnBuffer = (bytes: Uint8Array): Uint8Array =>
  bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
