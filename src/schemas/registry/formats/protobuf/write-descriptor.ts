import descriptor from 'protobufjs/ext/descriptor.js';
import {
  type EnumDescriptor,
  encodeDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  type MessageDescriptor,
  type Options,
  type Range,
} from './descriptor.ts';
import { writeMeta } from './meta-option.ts';
import type { OptionsType } from './read-descriptor.ts';
import {
  type Enum,
  entryName,
  type Field,
  jsonName,
  type Message,
  nested,
  type Option,
  type ProtoFile,
} from './syntax.ts';
import { findType, join, mapOf, SCALARS, type Types } from './types.ts';

export const writeDescriptor = (file: ProtoFile, types: Types): string =>
  encodeDescriptor(descriptorOf(file, types));

export function descriptorOf(file: ProtoFile, types: Types): FileDescriptor {
  const fullName = (name: string, scope: string): string => {
    const type = findType(types, name, scope);
    return type ? `.${type.fullName}` : name;
  };

  const typeOf = (name: string, scope: string): Pick<FieldDescriptor, 'type' | 'typeName'> =>
    SCALARS.has(name)
      ? { type: `TYPE_${name.toUpperCase()}` }
      : {
          type: findType(types, name, scope)?.isEnum ? 'TYPE_ENUM' : 'TYPE_MESSAGE',
          typeName: fullName(name, scope),
        };

  const fieldOf = (field: Field, scope: string): FieldDescriptor => {
    const isMap = mapOf(field.type) !== undefined;
    const defaultValue = field.options.find(({ name }) => name === 'default')?.value;
    const json = field.options.find(({ name }) => name === 'json_name')?.value;
    return {
      name: field.name,
      number: field.number,
      label: isMap ? 'LABEL_REPEATED' : `LABEL_${(field.label || 'optional').toUpperCase()}`,
      jsonName: json === undefined ? jsonName(field.name) : unquoted(json),
      ...(isMap
        ? { type: 'TYPE_MESSAGE', typeName: `.${scope}.${entryName(field)}` }
        : typeOf(field.type, scope)),
      ...(field.group && { type: 'TYPE_GROUP' }),
      ...(defaultValue !== undefined && { defaultValue: unquoted(defaultValue) }),
      ...optionsOf(field.options, 'FieldOptions'),
    };
  };

  const messageOf = (message: Message, outer: string): MessageDescriptor => {
    const scope = join(outer, message.name);
    const indexes = new Map(message.oneofs.map(({ name }, at) => [name, at]));
    // In proto3, each optional field is the only member of a synthetic oneof.
    const isAlone = ({ label }: Field): boolean => file.syntax === 'proto3' && label === 'optional';
    const alone = new Map(message.fields.filter(isAlone).map((field, at) => [field, indexes.size + at]));
    const order = new Map(message.nestedNames.map((name, at) => [name, at]));
    return {
      name: message.name,
      ...visibilityOf(message),
      field: message.fields.map((field) => ({
        ...fieldOf(field, scope),
        ...(field.oneof !== undefined && { oneofIndex: indexes.get(field.oneof) ?? 0 }),
        ...(isAlone(field) && {
          proto3Optional: true,
          oneofIndex: alone.get(field) ?? 0,
        }),
      })),
      oneofDecl: [
        ...message.oneofs.map(({ name, options }) => ({ name, ...optionsOf(options, 'OneofOptions') })),
        ...[...alone.keys()].map(({ name }) => ({ name: `_${name}` })),
      ],
      nestedType: [
        ...nested(message).map((each) => messageOf(each, scope)),
        ...message.fields.flatMap((field) => entryOf(field, scope) ?? []),
      ].sort((a, b) => (order.get(a.name) ?? 0) - (order.get(b.name) ?? 0)),
      enumType: message.enums.map(enumOf),
      extension: message.extensions.flatMap(({ of, fields }) =>
        fields.map((field) => ({ ...fieldOf(field, scope), extendee: fullName(of, scope) })),
      ),
      extensionRange: rangesOf(message.ranges, 'extensions', 1),
      reservedRange: rangesOf(message.ranges, 'reserved', 1),
      reservedName: namesOf(message.ranges),
      ...optionsOf(message.options, 'MessageOptions'),
    };
  };

  /**
   * Builds the entry message of a map field. Protobuf represents a map as a repeated message with a key and a
   * value.
   */
  const entryOf = (field: Field, scope: string): MessageDescriptor | undefined => {
    const map = mapOf(field.type);
    if (!map) return undefined;
    const [key, value] = (['key', 'value'] as const).map((name, at) => ({
      name,
      number: at + 1,
      label: 'LABEL_OPTIONAL',
      jsonName: name,
      ...typeOf(map[at] as string, scope),
    }));
    return { name: entryName(field), field: [key, value] as FieldDescriptor[], options: { mapEntry: true } };
  };

  const isEdition = file.syntax.startsWith('edition');
  const imports = file.imports.filter(({ kind }) => kind !== 'option');
  const indexesOf = (kind: string): number[] => imports.flatMap((each, at) => (each.kind === kind ? at : []));
  return {
    name: 'default',
    package: file.package,
    ...(isEdition && { syntax: 'editions', edition: `EDITION_${file.syntax.slice(8)}` }),
    ...(file.syntax === 'proto3' && { syntax: 'proto3' }),
    dependency: imports.map(({ path }) => path),
    optionDependency: file.imports.filter(({ kind }) => kind === 'option').map(({ path }) => path),
    publicDependency: indexesOf('public'),
    weakDependency: indexesOf('weak'),
    messageType: nested(file).map((each) => messageOf(each, file.package)),
    enumType: file.enums.map(enumOf),
    extension: file.extensions.flatMap(({ of, fields }) =>
      fields.map((field) => ({ ...fieldOf(field, file.package), extendee: fullName(of, file.package) })),
    ),
    service: file.services.map((service) => ({
      name: service.name,
      method: service.methods.map(({ name, request, response, options }) => ({
        name,
        inputType: fullName(request.replace('stream ', ''), file.package),
        outputType: fullName(response.replace('stream ', ''), file.package),
        clientStreaming: request.startsWith('stream '),
        serverStreaming: response.startsWith('stream '),
        ...optionsOf(options, 'MethodOptions'),
      })),
      ...optionsOf(service.options, 'ServiceOptions'),
    })),
    ...optionsOf(file.options, 'FileOptions'),
  };
}

const visibilityOf = ({ visibility }: Message | Enum): { readonly visibility?: string } =>
  visibility ? { visibility: `VISIBILITY_${visibility.toUpperCase()}` } : {};

const enumOf = (type: Enum): EnumDescriptor => ({
  name: type.name,
  ...visibilityOf(type),
  value: type.values.map(({ name, number, options }) => ({
    name,
    number,
    ...optionsOf(options, 'EnumValueOptions'),
  })),
  reservedRange: rangesOf(type.ranges, 'reserved', 0),
  reservedName: namesOf(type.ranges),
  ...optionsOf(type.options, 'EnumOptions'),
});

/**
 * Matches a `reserved` statement that lists names rather than numbers. It tests the first character, because
 * names may contain digits.
 */
const NAMES = /^reserved ["A-Za-z_]/;

const rangesOf = (ranges: readonly string[], keyword: string, beyond: number): readonly Range[] =>
  ranges
    .filter((range) => range.startsWith(keyword) && !NAMES.test(range))
    .flatMap((range) => [...(range.split('[')[0] ?? '').matchAll(/(-?\d+)(?: to (-?\d+|max))?/g)])
    .map(([, start, end = start]) => ({
      start: Number(start),
      end: (end === 'max' ? 536_870_911 : Number(end)) + beyond,
    }));

const namesOf = (ranges: readonly string[]): readonly string[] =>
  ranges.filter((range) => NAMES.test(range)).flatMap((range) => range.match(/\w+/g)?.slice(1) ?? []);

function optionsOf(options: readonly Option[], type: OptionsType): { readonly options?: Options } {
  const { fields } = descriptor[type];
  const known = options.flatMap(({ name, value }) => {
    const field = fields[name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())];
    if (!field || value.startsWith('{')) return [];
    const read = field.type === 'string' ? unquoted(value) : field.type === 'bool' ? value === 'true' : value;
    return [[field.name, field.repeated ? [read] : read] as const];
  });
  const all = { ...Object.fromEntries(known), ...featuresOf(options), ...writeMeta(options) };
  return Object.keys(all).length === 0 ? {} : { options: all };
}

/**
 * Extracts the Protobuf edition features, which control field presence and encoding, from a list of options.
 * A feature is written as `features.name = VALUE` or `features = { name: VALUE }`.
 */
function featuresOf(options: readonly Option[]): { readonly features?: Options } {
  const settings = options.flatMap(({ name, value }) => {
    if (name === 'features') return [...value.matchAll(/\b(\w+): (\w+)/g)].map((match) => match.slice(1));
    return name.startsWith('features.') ? [[name.slice('features.'.length), value]] : [];
  });
  const known = settings
    .map(([name = '', value]) => [jsonName(name), value] as const)
    .filter(([name]) => Object.hasOwn(descriptor.FeatureSet.fields, name));
  return known.length === 0 ? {} : { features: Object.fromEntries(known) };
}

function unquoted(text: string): string {
  if (!text.startsWith('"')) return text;
  try {
    return JSON.parse(text) as string;
  } catch {
    return text.slice(1, -1);
  }
}
