/** Runs the input side of `produce` in this process. */

import { type InputOptions, InputReader } from '../../../src/cli/produce/input-reader.ts';
import type { InputSource } from '../../../src/cli/produce/input-source.ts';
import type { Batches, LineRecord } from '../../../src/cli/produce/line-record.ts';
import { type EncodingOptions, RecordEncoder } from '../../../src/cli/produce/record-encoder.ts';
import { TypedSchemas } from '../../../src/schemas/serdes/typed.ts';

export type Options = InputOptions & Partial<EncodingOptions> & { readonly registry?: string };

export const sourceOf = (chunks: Iterable<Uint8Array | string>): InputSource => ({
  signal: new AbortController().signal,
  async *read() {
    for (const chunk of chunks) yield Buffer.from(chunk);
  },
});

export function* chunked(input: Uint8Array | string, size: number): Iterable<Uint8Array> {
  const bytes = Buffer.from(input);
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

export async function* recordsOf(
  source: InputSource,
  options: Options = {},
  warnings: string[] = [],
): Batches<LineRecord> {
  const warn = (text: string) => void warnings.push(text);
  const connect = async () => new TypedSchemas(options.registry ?? '');
  const encoder = await RecordEncoder.create({ topic: 't', ...options }, connect, () => {}, warn);
  yield* encoder.encodeAll(new InputReader(options, warn).read(source, encoder.valueType));
}

const textOf = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

/** The records as text, and the warnings. */
export async function produced(input: InputSource | Uint8Array | string, options: Options = {}) {
  const source = typeof input === 'string' || input instanceof Uint8Array ? sourceOf([input]) : input;
  const warnings: string[] = [];
  const records: LineRecord[] = [];
  for await (const batch of recordsOf(source, options, warnings))
    records.push(...batch.map(({ record }) => record));
  return {
    records,
    keys: records.map(({ key }) => textOf(key)),
    values: records.map(({ value }) => textOf(value)),
    warnings,
  };
}
