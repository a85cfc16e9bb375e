/** A .proto file with its imports, and the message indexes by which Confluent's wire format names its messages. */

import { type DescFile, type DescMessage, type FileRegistry, fromBinary } from '@bufbuild/protobuf';
import { protoCamelCase } from '@bufbuild/protobuf/reflect';
import { BinaryReader, base64Decode } from '@bufbuild/protobuf/wire';
import {
  type DescriptorProto,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
} from '@bufbuild/protobuf/wkt';
import { nearest } from '../../../core/platform/text/nearest.ts';
import { builtInFile } from '../../registry/formats/protobuf/built-in.ts';
import { type Input, Output } from '../bytes.ts';
import type { ResolvedSchema } from '../schema-loader.ts';
import { isReadAs, type Layout, Layouts } from './layout.ts';
import { linked } from './link.ts';

export class SchemaFile {
  readonly layouts: Layouts;
  readonly #registry: FileRegistry;
  readonly #file: DescFile;

  constructor({ text, referenced }: ResolvedSchema) {
    const imported = new Map(referenced.map(({ name, schema }) => [name, descriptorOf(schema, name)]));
    // Name the root file with the empty path, because the name in its descriptor could collide with an
    // import.
    this.#registry = linked([descriptorOf(text, '')], (path) => imported.get(path) ?? builtInFile(path));
    this.#file = this.#registry.getFile('') as DescFile;
    this.layouts = new Layouts(this.#registry);
  }

  /**
   * Looks up a message type that this file defines.
   * @param name the full name of the message; defaults to the first message in the file
   */
  message(name: string | undefined): Layout {
    const found = name === undefined ? this.#file.messages[0] : this.#registry.getMessage(name);
    if (found?.file === this.#file) return this.layouts.of(found);
    if (name === undefined) throw new TypeError('the schema has no message');
    const similar = nearest(
      name,
      this.messages().map(({ typeName }) => typeName),
    );
    throw new TypeError(`the schema has no message ${name}${similar ? `; the nearest is ${similar}` : ''}`);
  }

  /** Lists the message types that this file defines, including the nested ones. */
  messages(): DescMessage[] {
    return [...this.#registry].filter(
      (each): each is DescMessage => each.kind === 'message' && each.file === this.#file,
    );
  }

  /**
   * Reads the message indexes of Confluent's wire format, and returns the message type that they select.
   * Producers number nested types in two ways: protoc counts the implicit entry types of map fields, whereas
   * Confluent's Java serializer (with a normalized schema) and earlier Odradek releases skip them. The protoc
   * numbering is used unless only the other one matches the payload.
   */
  messageAt(input: Input, payload: Input): Layout {
    const length = input.length();
    if (length === 0) return this.message(undefined);
    const indexes = Array.from({ length }, () => Number(input.long()));
    let counted: DescMessage | undefined = this.#file.messages[indexes[0] as number];
    let uncounted: DescMessage | undefined = counted;
    for (const index of indexes.slice(1)) {
      const proto: DescriptorProto | undefined = counted?.proto.nestedType[index];
      counted = counted?.nestedMessages.find((each) => each.proto === proto);
      uncounted = uncounted?.nestedMessages[index];
    }
    const [first, second] = [...new Set([counted, uncounted])].flatMap((each) =>
      each ? this.layouts.of(each) : [],
    );
    if (!first) throw new RangeError(`the schema has no message at ${indexes.join('.')}`);
    return second && !declaresAll(first, payload) && declaresAll(second, payload) ? second : first;
  }
}

function declaresAll({ byNumber }: Layout, payload: Input): boolean {
  const reader = new BinaryReader(payload.rest());
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag();
    const slot = byNumber.get(number);
    if (!slot || !isReadAs(slot, wireType)) return false;
    reader.skip(wireType, number);
  }
  return true;
}

/** Encodes the message indexes of a type. A single zero is shorthand for the first message of the file. */
export function messageIndexes(message: DescMessage): Uint8Array {
  const indexes: number[] = [];
  for (let at: DescMessage | undefined = message; at; at = at.parent)
    indexes.unshift((at.parent?.proto.nestedType ?? at.file.proto.messageType).indexOf(at.proto));
  const output = new Output();
  const isFirst = indexes.length === 1 && indexes[0] === 0;
  let end = 0;
  for (const number of isFirst ? [0] : [indexes.length, ...indexes]) end = output.long(end, number);
  return output.upTo(end);
}

function descriptorOf(serialized: string, name: string): FileDescriptorProto {
  const file = fromBinary(FileDescriptorProtoSchema, base64Decode(serialized));
  file.name = name;
  // Fill in each field's default JSON name, which is missing if a client took the descriptor from generated
  // code.
  const addJsonNames = ({ field, nestedType }: DescriptorProto): void => {
    for (const each of field) each.jsonName ||= protoCamelCase(each.name);
    nestedType.forEach(addJsonNames);
  };
  file.messageType.forEach(addJsonNames);
  return file;
}
