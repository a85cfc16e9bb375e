import descriptor from 'protobufjs/ext/descriptor.js';
import { spend, spendOnName } from '../work-budget.ts';
import {
  decodeDescriptor,
  type EnumDescriptor,
  type FieldDescriptor,
  type MessageDescriptor,
  type Options,
  type Range,
  type ServiceDescriptor,
} from './descriptor.ts';
import { readMeta } from './meta-option.ts';
import {
  byOneof,
  type Enum,
  type Extension,
  type Field,
  type Import,
  jsonName,
  type Message,
  type Option,
  type ProtoFile,
  type Service,
} from './syntax.ts';

type Syntax = ProtoFile['syntax'];

/**
 * Converts a base64-encoded FileDescriptorProto to the syntax tree of a .proto file.
 * @throws InvalidSchema
 */
export function readDescriptor(base64: string): ProtoFile {
  const file = decodeDescriptor(base64);
  const edition = file.edition?.replace('EDITION_', '');
  const syntax: Syntax = edition ? `edition ${edition}` : file.syntax === 'proto3' ? 'proto3' : 'proto2';
  const [publics, weaks] = [new Set(file.publicDependency), new Set(file.weakDependency)];
  return {
    syntax,
    package: file.package ?? '',
    imports: [
      ...(file.dependency ?? []).map(
        (path, at): Import => ({ path, kind: publics.has(at) ? 'public' : weaks.has(at) ? 'weak' : '' }),
      ),
      ...(file.optionDependency ?? []).map((path): Import => ({ path, kind: 'option' })),
    ],
    options: options(file.options, 'FileOptions'),
    messages: (file.messageType ?? []).map((each) => message(each, syntax)),
    enums: (file.enumType ?? []).map((each) => enumeration(each, syntax)),
    extensions: extensions(file.extension, syntax),
    services: (file.service ?? []).map(service),
  };
}

function message(type: MessageDescriptor, syntax: Syntax): Message {
  const isMap = ({ options }: MessageDescriptor): boolean => options?.mapEntry === true;
  const { nestedType = [], oneofDecl = [] } = type;
  // Count every conversion toward the request's CPU limit. Several fields can refer to the same proto2 group,
  // which is converted once per field, so the descriptor's size alone does not bound the work.
  spend(20 + JSON.stringify({ ...type, nestedType: nestedType.map(({ name }) => name) }).length / 4);
  const byName = new Map(nestedType.map((each) => [each.name, each]));
  const groups = new Set(
    (type.field ?? []).flatMap((each) => (each.type === 'TYPE_GROUP' ? shortName(each) : [])),
  );
  const fields = (type.field ?? []).map((each): Field => {
    const inner = byName.get(shortName(each));
    const isReal = each.oneofIndex !== undefined && !each.proto3Optional;
    const read = field(each, syntax);
    const [key, value] = inner && isMap(inner) ? (inner.field ?? []) : [];
    return {
      ...read,
      ...(key && value && { label: '', type: spendOnName(`map<${typeName(key)}, ${typeName(value)}>`) }),
      ...(inner && each.type === 'TYPE_GROUP' && { type: inner.name, group: message(inner, syntax) }),
      ...(isReal && { label: '', oneof: oneofDecl[each.oneofIndex ?? 0]?.name }),
    };
  });
  const members = byOneof({ fields });
  return {
    name: type.name,
    visibility: visibilityOf(type),
    fields,
    // Skip the synthetic oneof that protoc generates for each optional proto3 field.
    oneofs: oneofDecl
      .filter(({ name }) => members.has(name))
      .map((each) => ({ name: each.name, options: options(each.options, 'OneofOptions') })),
    messages: nestedType
      .filter((each) => !isMap(each) && !groups.has(each.name))
      .map((each) => message(each, syntax)),
    nestedNames: nestedType.map(({ name }) => name),
    enums: (type.enumType ?? []).map((each) => enumeration(each, syntax)),
    extensions: extensions(type.extension, syntax),
    options: options(type.options, 'MessageOptions'),
    ranges: [
      ...ranges('reserved', type.reservedRange, 1),
      ...reservedNames(type.reservedName, syntax),
      ...ranges('extensions', type.extensionRange, 1),
    ],
  };
}

function field(field: FieldDescriptor, syntax: Syntax): Field {
  const label = field.label?.replace('LABEL_', '').toLowerCase();
  const isText = field.type === 'TYPE_STRING' || field.type === 'TYPE_BYTES';
  const defaultValue = field.defaultValue;
  return {
    name: field.name,
    number: field.number,
    label:
      label === 'repeated' || label === 'required'
        ? label
        : syntax === 'proto2' || field.proto3Optional
          ? 'optional'
          : '',
    type: typeName(field),
    oneof: undefined,
    group: undefined,
    options: [
      ...options(field.options, 'FieldOptions'),
      ...(defaultValue === undefined
        ? []
        : [{ name: 'default', value: isText ? JSON.stringify(defaultValue) : defaultValue }]),
      ...(field.jsonName === undefined || field.jsonName === jsonName(field.name)
        ? []
        : [{ name: 'json_name', value: JSON.stringify(field.jsonName) }]),
    ],
  };
}

const typeName = ({ type, typeName }: FieldDescriptor): string =>
  typeName || (type ?? 'TYPE_DOUBLE').replace('TYPE_', '').toLowerCase();

const visibilityOf = ({ visibility = '' }: MessageDescriptor | EnumDescriptor): string | undefined =>
  /EXPORT|LOCAL/.exec(visibility)?.[0].toLowerCase();

const shortName = ({ typeName = '' }: FieldDescriptor): string =>
  typeName.slice(typeName.lastIndexOf('.') + 1);

const enumeration = (type: EnumDescriptor, syntax: Syntax): Enum => ({
  name: type.name,
  visibility: visibilityOf(type),
  options: options(type.options, 'EnumOptions'),
  ranges: [...ranges('reserved', type.reservedRange, 0), ...reservedNames(type.reservedName, syntax)],
  values: (type.value ?? []).map((value) => ({
    name: value.name,
    number: value.number ?? 0,
    options: options(value.options, 'EnumValueOptions'),
  })),
});

function extensions(fields: readonly FieldDescriptor[] = [], syntax: Syntax): readonly Extension[] {
  const extended = [...new Set(fields.map(({ extendee = '' }) => extendee))];
  spend((extended.length * fields.length) / 8);
  return extended.map((of) => ({
    of,
    fields: fields.filter(({ extendee }) => extendee === of).map((each) => field(each, syntax)),
  }));
}

const service = (service: ServiceDescriptor): Service => ({
  name: service.name,
  options: options(service.options, 'ServiceOptions'),
  methods: (service.method ?? []).map((method) => ({
    name: method.name,
    request: `${method.clientStreaming ? 'stream ' : ''}${method.inputType}`,
    response: `${method.serverStreaming ? 'stream ' : ''}${method.outputType}`,
    options: options(method.options, 'MethodOptions'),
  })),
});

/** Returns a `reserved` statement for each name. Protobuf editions write reserved names without quotes. */
const reservedNames = (names: readonly string[] = [], syntax: Syntax): readonly string[] =>
  names.map((name) => (syntax.startsWith('edition') ? `reserved ${name}` : `reserved "${name}"`));

/** The largest valid field number. */
const MAX = 536_870_911;

/** @param beyond 1 if the end of a range is exclusive, 0 if it is inclusive */
const ranges = (keyword: string, ranges: readonly Range[] = [], beyond: number): readonly string[] =>
  ranges.map(({ start = 0, end = 0 }) => {
    const last = end - beyond;
    return `${keyword} ${start}${last === start ? '' : ` to ${last >= MAX ? 'max' : last}`}`;
  });

export type OptionsType =
  | 'FileOptions'
  | 'MessageOptions'
  | 'FieldOptions'
  | 'OneofOptions'
  | 'EnumOptions'
  | 'EnumValueOptions'
  | 'ServiceOptions'
  | 'MethodOptions';

function options(options: Options | undefined, type: OptionsType): readonly Option[] {
  const { fields } = descriptor[type];
  return Object.entries(options ?? {}).flatMap(([name, value]) => {
    if (name === 'confluentMeta') return readMeta(value as object, type);
    if (name === 'features')
      return Object.entries(value as object).map(([feature, setting]) => ({
        name: `features.${snakeCase(feature)}`,
        value: String(setting),
      }));
    if (typeof value === 'object' || name === 'mapEntry') return [];
    const text = fields[name]?.type === 'string' ? JSON.stringify(value) : String(value);
    return { name: snakeCase(name), value: text };
  });
}

const snakeCase = (name: string): string => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
