/** A .proto file with its imports, and the message indexes by which Confluent's wire format names its messages. */

import {
  create,
  createFileRegistry,
  type DescFile,
  type DescMessage,
  type FileRegistry,
  fromBinary,
} from '@bufbuild/protobuf';
import { protoCamelCase } from '@bufbuild/protobuf/reflect';
import { base64Decode } from '@bufbuild/protobuf/wire';
import {
  type DescriptorProto,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
} from '@bufbuild/protobuf/wkt';
import { nearest } from '../../platform/nearest.ts';
import { builtInFile } from '../../registry/formats/protobuf/built-in.ts';
import { type Input, Output } from '../bytes.ts';
import type { WholeSchema } from '../serde.ts';

export class SchemaFile {
  readonly registry: FileRegistry;
  readonly #file: DescFile;

  constructor({ text, referenced }: WholeSchema) {
    const imported = new Map(referenced.map(({ name, schema }) => [name, descriptorOf(schema, name)]));
    // No import has an empty path, whereas the name in the descriptor can be that of an import.
    this.registry = linked([descriptorOf(text, '')], (path) => imported.get(path) ?? builtInFile(path));
    this.#file = this.registry.getFile('') as DescFile;
  }

  /** @param name the full name; the first message of the file by default */
  message(name: string | undefined): DescMessage {
    const found = name === undefined ? this.#file.messages[0] : this.registry.getMessage(name);
    if (found?.file === this.#file) return found;
    if (name === undefined) throw new TypeError('the schema has no message');
    const own = [...this.registry].filter((each) => each.kind === 'message' && each.file === this.#file);
    const similar = nearest(
      name,
      own.map(({ typeName }) => typeName),
    );
    throw new TypeError(`the schema has no message ${name}${similar ? `; the nearest is ${similar}` : ''}`);
  }

  /** Reads message indexes. */
  messageAt(input: Input): DescMessage {
    const length = input.length();
    if (length === 0) return this.message(undefined);
    const indexes = Array.from({ length }, () => Number(input.long()));
    let found: DescMessage | undefined = this.#file.messages[indexes[0] as number];
    for (const index of indexes.slice(1)) found = found && nestedAt(found, index);
    if (!found) throw new RangeError(`the schema has no message at ${indexes.join('.')}`);
    return found;
  }
}

/** The entry types of maps have an index, as in protoc's descriptors, but they are not among `nestedMessages`. */
function nestedAt({ proto, nestedMessages }: DescMessage, index: number): DescMessage | undefined {
  // No record is a map entry. An index that points at one comes from a writer that does not count them, such as
  // Confluent's Java serializer with a normalized schema.
  return nestedMessages.find((each) => each.proto === proto.nestedType[index]) ?? nestedMessages[index];
}

/** The encoded message indexes. A single zero stands for the first message of the file. */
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
  // Descriptors that were taken from generated code omit the default JSON names.
  const addJsonNames = ({ field, nestedType }: DescriptorProto): void => {
    for (const each of field) each.jsonName ||= protoCamelCase(each.name);
    nestedType.forEach(addJsonNames);
  };
  file.messageType.forEach(addJsonNames);
  return file;
}

/** Links files with all that they import. The library's own resolver misorders files that are imported along two paths. */
export function linked(
  roots: Iterable<FileDescriptorProto>,
  resolve: (path: string) => FileDescriptorProto | undefined,
): FileRegistry {
  const visited = new Set<string>();
  const file: FileDescriptorProto[] = [];
  const visit = (proto: FileDescriptorProto): void => {
    if (visited.has(proto.name)) return;
    visited.add(proto.name);
    // A missing import does no harm if it only defines options. A missing type is reported by its name.
    const imports = proto.dependency.flatMap((path) => resolve(path) ?? []);
    imports.forEach(visit);
    const isComplete = imports.length === proto.dependency.length;
    file.push(isComplete ? proto : Object.assign(proto, { dependency: imports.map(({ name }) => name) }));
  };
  for (const root of roots) visit(root);
  return createFileRegistry(create(FileDescriptorSetSchema, { file }));
}
