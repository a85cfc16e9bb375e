import { protobuf } from '../../../../src/schemas/registry/formats/protobuf/index.ts';
import { Input } from '../../../../src/schemas/serdes/bytes.ts';
import { protobufCodec } from '../../../../src/schemas/serdes/protobuf/codec.ts';
import type { ResolvedSchema } from '../../../../src/schemas/serdes/schema-loader.ts';
import type { ConformOptions } from '../../../../src/values/conform.ts';
import { parseJson, printJson } from '../../../../src/values/json.ts';
import type { Typed } from '../../../../src/values/type.ts';

/** A schema as the registry serves it. `imports` maps paths to sources, each after those that it imports. */
export function served(source: string, imports: Readonly<Record<string, string>> = {}): ResolvedSchema {
  const texts = Object.entries(imports).map(([name, schema]) => ({ name, schema }));
  const serialized = (text: string, count: number): string => {
    const references = texts.slice(0, count);
    const stored = protobuf.canonical(protobuf.parse(text, references));
    return protobuf.serialized?.(protobuf.parse(stored, references, 'stored')) ?? '';
  };
  return {
    text: serialized(source, texts.length),
    referenced: texts.map(({ name, schema }, at) => ({ name, schema: serialized(schema, at) })),
  };
}

export interface Converter {
  /** The message indexes in hex. */
  readonly indexes: string;
  /** From JSON to hex. */
  encode(json: string, options?: ConformOptions): string;
  decode(hex: string): Typed;
  /** From hex to JSON. */
  print(hex: string): string;
}

export function converter(schema: ResolvedSchema | string, message?: string): Converter {
  const codec = protobufCodec(typeof schema === 'string' ? served(schema) : schema);
  const encoder = codec.encoder(message);
  const decode = (hex: string): Typed =>
    codec.decode(new Input(Buffer.from(hex, 'hex'), 0), new Input(encoder.indexes, 0), {
      topic: 'orders',
      headers: [],
      isKey: false,
    });
  return {
    indexes: Buffer.from(encoder.indexes).toString('hex'),
    encode: (json, options = {}) => Buffer.from(encoder.encode(parseJson(json), options)).toString('hex'),
    decode,
    print: (hex) => printJson(decode(hex).value),
  };
}
