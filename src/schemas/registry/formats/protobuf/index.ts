/**
 * The Protobuf schema format (proto2, proto3 and editions), with the canonical form and compatibility rules
 * of Confluent's registry.
 */
import { asError } from '../../../../core/platform/as-error.ts';
import { InvalidSchema, type SchemaFormat } from '../format.ts';
import { checkLength } from '../json.ts';
import { spend, TooExpensive } from '../work-budget.ts';
import { checkNames } from './check-names.ts';
import { protobufIncompatibilities } from './compatibility.ts';
import { normalizeProto } from './normalize.ts';
import { readDescriptor } from './read-descriptor.ts';
import { readProto } from './source.ts';
import type { Message, ProtoFile } from './syntax.ts';
import { writeProto } from './text.ts';
import { type Types, typesOf } from './types.ts';
import { writeDescriptor } from './write-descriptor.ts';

interface ProtobufSchema {
  readonly file: ProtoFile;
  readonly types: Types;
}

export const protobuf: SchemaFormat<ProtobufSchema> = {
  type: 'PROTOBUF',
  parse(text, references, origin = 'new') {
    const file = read(text);
    const imports = new Map(references.map(({ name, schema }) => [name, read(schema)]));
    const types = typesOf(file, imports);
    if (origin === 'new') checkNames(file, imports, types);
    return { file, types };
  },
  canonical: ({ file }) => writeProto(file),
  normalized: ({ file, types }) => writeProto(normalizeProto(file, types)),
  fieldNames: ({ file }) => file.messages.flatMap(({ fields }) => fields.map(({ name }) => name)),
  recordNames: ({ types }) =>
    [...types.values()]
      .filter(({ isImported, isEnum }) => !isImported && !isEnum)
      .map(({ fullName }) => fullName),
  asFormerlyStored: ({ file, types }) => ({
    file: { ...file, messages: file.messages.map(unordered) },
    types,
  }),
  serialized: ({ file, types }) => converted(() => writeDescriptor(file, types)),
  incompatibilities: protobufIncompatibilities,
};

/** Discards the declaration order of nested messages relative to maps and groups. */
const unordered = (message: Message): Message => ({
  ...message,
  nestedNames: [],
  messages: message.messages.map(unordered),
});

/**
 * The cost of parsing one character, which counts toward `registry.workMax`. The text is parsed twice: by
 * this module and by protobufjs.
 */
const CHARACTER_WORK = 2;

function read(text: string): ProtoFile {
  checkLength(text);
  spend(CHARACTER_WORK * text.length);
  // A .proto file always contains punctuation, which distinguishes it from a descriptor in base64.
  if (!/^[A-Za-z0-9+/\s]+(?:=+\s*)?$/.test(text)) return readProto(text);
  const source = converted(() => writeProto(readDescriptor(text)));
  checkLength(source);
  spend(CHARACTER_WORK * Math.max(0, source.length - text.length));
  return readProto(source);
}

/**
 * Runs a conversion to or from a FileDescriptorProto, and reports a failure as `InvalidSchema`. Both
 * directions can fail, because every descriptor field is optional and options can hold any text.
 */
function converted(convert: () => string): string {
  try {
    return convert();
  } catch (cause) {
    if (cause instanceof InvalidSchema || cause instanceof TooExpensive) throw cause;
    throw new InvalidSchema(`not a valid FileDescriptorProto: ${asError(cause).message}`, { cause });
  }
}
