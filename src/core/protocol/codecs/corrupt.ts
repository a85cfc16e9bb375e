import { registerTwin } from '../../platform/process/twin-classes.ts';
import { RecordBatchError } from '../errors/record-batch-error.ts';

/** Returns the error for malformed compressed data. */
export function corrupt(what: string): RecordBatchError {
  return new RecordBatchError('corrupt', `the records cannot be decompressed: ${what}`);
}

/** Thrown when input, which may be valid, decompresses to more bytes than the caller allows. */
export class DecompressionLimitError extends RecordBatchError {}
registerTwin('DecompressionLimitError', DecompressionLimitError);

/** Returns the error for a batch that exceeds the decompressed size limit. */
export function tooLarge(bytesMax: number): DecompressionLimitError {
  return new DecompressionLimitError(
    'corrupt',
    `the records cannot be decompressed: they grow beyond ${bytesMax} bytes`,
  );
}

/** Concatenates chunks. A single chunk is returned without copying. */
export function joined(chunks: readonly Uint8Array[], totalBytes: number): Uint8Array {
  const [first] = chunks;
  if (chunks.length === 1 && first !== undefined) return first;
  const whole = new Uint8Array(totalBytes);
  let filled = 0;
  for (const chunk of chunks) {
    whole.set(chunk, filled);
    filled += chunk.length;
  }
  return whole;
}
