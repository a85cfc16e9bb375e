/** The types that a .proto file can name: its own, those of its references, and those that come with Protobuf. */
import type { DescriptorProto, EnumDescriptorProto } from '@bufbuild/protobuf/wkt';
import { spend, spendOnName } from '../work-budget.ts';
import { builtInFiles } from './built-in.ts';
import { type Enum, type Message, nested, type ProtoFile } from './syntax.ts';

export interface Type {
  /** `fullName` includes the package; `name` does not. */
  readonly fullName: string;
  readonly name: string;
  /**
   * The definition of the message type. It is undefined for enums, and for built-in types, which never
   * change.
   */
  readonly message: Message | undefined;
  readonly isEnum: boolean;
  /** True if the type is defined in an imported .proto file. */
  readonly isImported: boolean;
  /** The import path of the defining file. Empty for types that are not imported. */
  readonly path: string;
}

export type Types = ReadonlyMap<string, Type>;

export const SCALARS = new Set(
  'double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes'.split(
    ' ',
  ),
);

/** The referenced .proto files, keyed by import path. */
export type Imports = ReadonlyMap<string, ProtoFile>;

export function typesOf(file: ProtoFile, references: Imports): Types {
  const types = new Map<string, Type>();
  for (const [path, each] of [...references, ['', file] as const]) {
    const isImported = each !== file;
    const define = (fullName: string, message: Message | undefined): void => {
      const name = each.package === '' ? fullName : fullName.slice(each.package.length + 1);
      types.set(fullName, { fullName, name, message, isEnum: message === undefined, isImported, path });
    };
    const add = (scope: string, messages: readonly Message[], enums: readonly Enum[]): void => {
      for (const { name } of enums) define(join(scope, name), undefined);
      for (const message of messages) {
        define(join(scope, message.name), message);
        add(join(scope, message.name), nested(message), message.enums);
      }
    };
    add(each.package, nested(each), each.enums);
  }
  return types;
}

/**
 * Resolves a type name by searching `scope` and then each enclosing scope, as Protobuf does ("Packages and
 * Name Resolution").
 */
export function findType(types: Types, name: string, scope: string): Type | undefined {
  const named = (fullName: string) => types.get(fullName) ?? BUILT_IN.get(fullName);
  if (name.startsWith('.')) return named(name.slice(1));
  for (let around = scope; around !== ''; around = around.slice(0, Math.max(0, around.lastIndexOf('.')))) {
    spend(2);
    const found = named(join(around, name));
    if (found) return found;
  }
  return named(name);
}

const BUILT_IN: Types = builtInTypes();

function builtInTypes(): Types {
  const types = new Map<string, Type>();
  for (const [path, file] of builtInFiles()) {
    const define = (fullName: string, isEnum: boolean) =>
      types.set(fullName, { fullName, name: fullName, message: undefined, isEnum, isImported: true, path });
    const add = (
      scope: string,
      messages: readonly DescriptorProto[],
      enums: readonly EnumDescriptorProto[],
    ): void => {
      for (const { name } of enums) define(`${scope}.${name}`, true);
      for (const { name, nestedType, enumType } of messages) {
        define(`${scope}.${name}`, false);
        add(`${scope}.${name}`, nestedType, enumType);
      }
    };
    add(file.package, file.messageType, file.enumType);
  }
  return types;
}

export const join = (scope: string, name: string): string =>
  scope === '' ? name : spendOnName(`${scope}.${name}`);

/** Returns the key and value types of a map type, or undefined for any other type. */
export function mapOf(type: string): readonly [key: string, value: string] | undefined {
  const [, key, value] = /^map<(\w+), (.+)>$/.exec(type) ?? [];
  return key && value ? [key, value] : undefined;
}
