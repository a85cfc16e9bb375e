/**
 * Confluent's custom option for documenting and tagging fields (confluent/meta.proto). Clients encrypt fields
 * according to their tags, so this is the one custom option that the binary form must preserve.
 */
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import textformat from 'protobufjs/ext/textformat.js';
import type { Option } from './syntax.ts';

const NAMES = {
  FileOptions: 'file_meta',
  MessageOptions: 'message_meta',
  FieldOptions: 'field_meta',
  EnumOptions: 'enum_meta',
  EnumValueOptions: 'enum_value_meta',
} as const;

const { root } = descriptor.FileDescriptorProto;
// Another copy of Odradek in this process may share protobufjs, and have added the option already.
if (!root.lookup('confluent.Meta')) {
  protobuf.parse(
    `syntax = "proto3"; package confluent;
  message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
  message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }`,
    root,
  );
  for (const type of Object.keys(NAMES) as (keyof typeof NAMES)[]) {
    descriptor[type].add(new protobuf.Field('confluentMeta', 1088, '.confluent.Meta'));
  }
}
const Meta = root.lookupType('confluent.Meta');

/**
 * Converts Confluent's metadata option from its descriptor form to .proto syntax.
 * @param value the `confluentMeta` field of the descriptor's options
 */
export function readMeta(value: object, type: string): Option {
  const lines = textformat
    .toText(Meta, Meta.fromObject(value as Record<string, unknown>))
    .trim()
    .split('\n')
    .map((line) => line.trim());
  return { name: `(confluent.${NAMES[type as keyof typeof NAMES]})`, value: `{ ${lines.join(' ')} }` };
}

/**
 * Converts the `(confluent.*_meta)` options, if there are any, to the `confluentMeta` field of a descriptor's
 * options.
 */
export function writeMeta(options: readonly Option[]): { readonly confluentMeta?: object } {
  const texts = options.flatMap(({ name, value }) => {
    const [isMeta, , member] = /^\(\.?confluent\.(\w+_meta)\)(?:\.(\w+))?$/.exec(name) ?? [];
    if (!isMeta) return [];
    return member ? `${member}: ${value}` : value.slice(1, -1);
  });
  return texts.length === 0 ? {} : { confluentMeta: textformat.fromText(Meta, texts.join(' ')) };
}
