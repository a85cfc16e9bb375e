/**
 * The syntax tree of a .proto file. Parts that do not affect compatibility, such as option values, are kept
 * as text.
 */
export interface ProtoFile {
  /** The file's declared syntax or edition. It is empty if the file declares none, which means proto2. */
  readonly syntax: '' | 'proto2' | 'proto3' | `edition ${string}`;
  readonly package: string;
  readonly imports: readonly Import[];
  readonly options: readonly Option[];
  readonly messages: readonly Message[];
  readonly enums: readonly Enum[];
  readonly extensions: readonly Extension[];
  readonly services: readonly Service[];
}

export interface Import {
  readonly path: string;
  readonly kind: '' | 'public' | 'weak' | 'option';
}
export interface Option {
  readonly name: string;
  readonly value: string;
}
/** The visibility modifier of a message or enum: `export` or `local`. Protobuf edition 2024 introduced it. */
type Visibility = string | undefined;
export interface Message {
  readonly name: string;
  readonly visibility?: Visibility;
  readonly fields: readonly Field[];
  /** The name and options of each oneof. Its fields are in `fields`. */
  readonly oneofs: readonly Oneof[];
  readonly messages: readonly Message[];
  /**
   * The names of the nested message types in declaration order, including groups and map entries. A
   * serialized record identifies its message type by an index into this list.
   */
  readonly nestedNames: readonly string[];
  readonly enums: readonly Enum[];
  readonly extensions: readonly Extension[];
  readonly options: readonly Option[];
  /** Statements such as `reserved 2, 4 to 6` and `extensions 100 to max`. */
  readonly ranges: readonly string[];
}
export interface Oneof {
  readonly name: string;
  readonly options: readonly Option[];
}
export interface Field {
  readonly name: string;
  readonly number: number;
  readonly label: '' | 'optional' | 'required' | 'repeated';
  /** The type as written in the source. Maps are `map<key, value>`. */
  readonly type: string;
  readonly oneof: string | undefined;
  /** The message that a proto2 group declares. Its name equals `type`. */
  readonly group: Message | undefined;
  readonly options: readonly Option[];
}
export interface Enum {
  readonly name: string;
  readonly visibility?: Visibility;
  readonly values: readonly EnumValue[];
  readonly options: readonly Option[];
  readonly ranges: readonly string[];
}
interface EnumValue {
  readonly name: string;
  readonly number: number;
  readonly options: readonly Option[];
}
export interface Extension {
  readonly of: string;
  readonly fields: readonly Field[];
}
export interface Service {
  readonly name: string;
  readonly options: readonly Option[];
  readonly methods: readonly Method[];
}
export interface Method {
  readonly name: string;
  /** The type name, prefixed with `stream` for a streaming request. */
  readonly request: string;
  readonly response: string;
  readonly options: readonly Option[];
}

/** The messages declared in a message or a file, those of groups included. */
export const nested = ({
  messages,
  fields = [],
  extensions,
}: Pick<Message, 'messages' | 'extensions'> & Partial<Pick<Message, 'fields'>>): readonly Message[] => [
  ...messages,
  ...[...fields, ...extensions.flatMap((each) => each.fields)].flatMap(({ group }) => group ?? []),
];

/** The default JSON name of a field, used if it has no `json_name` option. */
export const jsonName = (name: string): string =>
  name.replace(/_+(.?)/g, (_, letter: string) => letter.toUpperCase());

/** The name that protoc gives to the entry message of a map field. */
export const entryName = ({ name }: Field): string => `${jsonName(`_${name}`)}Entry`;

/** The nested types that fields declare: a group's message, or a map's entry. */
export const declaredBy = (fields: readonly Field[]): readonly string[] =>
  fields.flatMap((field) => field.group?.name ?? (field.type.startsWith('map<') ? entryName(field) : []));

/** Groups the fields of a message by the name of their oneof. */
export function byOneof({ fields }: Pick<Message, 'fields'>): ReadonlyMap<string, readonly Field[]> {
  const members = new Map<string, Field[]>();
  for (const field of fields) {
    if (field.oneof === undefined) continue;
    const others = members.get(field.oneof);
    if (others) others.push(field);
    else members.set(field.oneof, [field]);
  }
  return members;
}
