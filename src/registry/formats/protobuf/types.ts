/** The types that a .proto file can name: its own, those of its references, and those that come with Protobuf. */
import { spend, spendOnName } from '../effort.ts';
import { InvalidSchema } from '../format.ts';
import { type Enum, type Message, nested, type ProtoFile } from './syntax.ts';

export interface Type {
  /** With the package, and without it. */
  readonly fullName: string;
  readonly name: string;
  /** Missing for types that come with Protobuf, which never change. */
  readonly message: Message | undefined;
  readonly isEnum: boolean;
  /** Defined in a referenced file. */
  readonly isImported: boolean;
}

export type Types = ReadonlyMap<string, Type>;

export const SCALARS = new Set(
  'double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes'.split(
    ' ',
  ),
);

/** Files that every client has, so that nobody sends them along. */
const BUILT_IN = /^(google\.(protobuf|type)|confluent)\./;
const BUILT_IN_ENUMS = /\.(NullValue|Syntax|Edition|DayOfWeek|Month|CalendarPeriod|PhoneNumber\.ShortCode)$/;

export function typesOf(file: ProtoFile, references: readonly ProtoFile[]): Types {
  const types = new Map<string, Type>();
  const imported = new Set(references);
  const add = (
    scope: string,
    file: ProtoFile,
    messages: readonly Message[],
    enums: readonly Enum[],
  ): void => {
    const type = (name: string, message: Message | undefined, isImported: boolean): Type => {
      const fullName = join(scope, name);
      const local = file.package === '' ? fullName : fullName.slice(file.package.length + 1);
      return { fullName, name: local, message, isEnum: message === undefined, isImported };
    };
    const isImported = imported.has(file);
    for (const { name } of enums) types.set(join(scope, name), type(name, undefined, isImported));
    for (const message of messages) {
      types.set(join(scope, message.name), type(message.name, message, isImported));
      add(join(scope, message.name), file, nested(message), message.enums);
    }
  };
  for (const each of [...references, file]) add(each.package, each, each.messages, each.enums);
  return types;
}

/** Looks for a type from a scope outwards, as Protobuf does ("Packages and Name Resolution"). */
export function findType(types: Types, name: string, scope: string): Type | undefined {
  if (name.startsWith('.')) return types.get(name.slice(1)) ?? builtIn(name.slice(1));
  for (let around = scope; around !== ''; around = around.slice(0, Math.max(0, around.lastIndexOf('.')))) {
    spend(2);
    const found = types.get(join(around, name));
    if (found) return found;
  }
  return types.get(name) ?? builtIn(name);
}

function builtIn(fullName: string): Type | undefined {
  if (!BUILT_IN.test(fullName)) return undefined;
  const isEnum = BUILT_IN_ENUMS.test(fullName);
  return { fullName, name: fullName, message: undefined, isEnum, isImported: true };
}

export const join = (scope: string, name: string): string =>
  scope === '' ? name : spendOnName(`${scope}.${name}`);

/** The types of the key and the value. */
export function mapOf(type: string): readonly [key: string, value: string] | undefined {
  const [, key, value] = /^map<(\w+), (.+)>$/.exec(type) ?? [];
  return key && value ? [key, value] : undefined;
}

/** @throws InvalidSchema if a field has a type that is defined nowhere */
export function checkTypes(file: ProtoFile, types: Types): void {
  const check = (message: Message, scope: string): void => {
    const here = join(scope, message.name);
    for (const { name, type } of message.fields) {
      const needed = mapOf(type)?.[1] ?? type;
      if (!SCALARS.has(needed) && !findType(types, needed, here)) {
        throw new InvalidSchema(
          `${here}.${name}: the type ${needed} is defined neither here nor in a reference`,
        );
      }
    }
    for (const inner of nested(message)) check(inner, here);
  };
  for (const message of file.messages) check(message, file.package);
}
