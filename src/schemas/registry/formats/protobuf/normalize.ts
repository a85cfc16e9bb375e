/**
 * Normalizes a .proto file: fully qualifies type names, and sorts the declarations whose order is
 * insignificant.
 */
import {
  byOneof,
  type Enum,
  type Extension,
  type Field,
  type Message,
  type Option,
  type ProtoFile,
} from './syntax.ts';
import { findType, join, mapOf, SCALARS, type Types } from './types.ts';

export function normalizeProto(file: ProtoFile, types: Types): ProtoFile {
  const fullName = (name: string, scope: string): string => {
    const type = SCALARS.has(name) ? undefined : findType(types, name, scope);
    return type ? `.${type.fullName}` : name;
  };

  const message = (type: Message, outer: string): Message => {
    const scope = join(outer, type.name);
    const fields = sortFields(type.fields, scope);
    const members = byOneof({ fields });
    const firstOf = (name: string): number => members.get(name)?.[0]?.number ?? 0;
    return {
      ...type,
      fields,
      oneofs: type.oneofs
        .map((oneof) => ({ ...oneof, options: sortOptions(oneof.options) }))
        .sort((a, b) => firstOf(a.name) - firstOf(b.name)),
      // Do not sort messages. A serialized record identifies its message type by its position in the .proto
      // file, so reordering would change how records are decoded.
      messages: type.messages.map((each) => message(each, scope)),
      enums: type.enums.map(enumeration),
      extensions: type.extensions.map((each) => extension(each, scope)),
      options: sortOptions(type.options),
      ranges: sortRanges(type.ranges),
    };
  };

  const sortFields = (fields: readonly Field[], scope: string): readonly Field[] =>
    fields
      .map((field) => {
        const map = mapOf(field.type);
        const type = map ? `map<${map[0]}, ${fullName(map[1], scope)}>` : fullName(field.type, scope);
        const group = field.group && message(field.group, scope);
        return { ...field, type: group ? field.type : type, group, options: sortOptions(field.options) };
      })
      .sort((a, b) => a.number - b.number);

  const extension = ({ of, fields }: Extension, scope: string): Extension => ({
    of: fullName(of, scope),
    fields: sortFields(fields, scope),
  });

  return {
    ...file,
    syntax: file.syntax === 'proto2' ? '' : file.syntax,
    imports: [...new Map(file.imports.map((each) => [`${each.kind} ${each.path}`, each])).values()].sort(
      (a, b) => compare(a.path, b.path),
    ),
    options: sortOptions(file.options),
    messages: file.messages.map((each) => message(each, file.package)),
    enums: file.enums.map(enumeration),
    extensions: file.extensions.map((each) => extension(each, file.package)),
    services: file.services.map((service) => ({
      ...service,
      options: sortOptions(service.options),
      methods: service.methods.map((method) => ({
        ...method,
        request: method.request.replace(/\S+$/, (name) => fullName(name, file.package)),
        response: method.response.replace(/\S+$/, (name) => fullName(name, file.package)),
        options: sortOptions(method.options),
      })),
    })),
  };
}

const enumeration = (type: Enum): Enum => ({
  ...type,
  values: type.values
    .map((value) => ({ ...value, options: sortOptions(value.options) }))
    .sort((a, b) => unsigned(a.number) - unsigned(b.number) || compare(a.name, b.name)),
  options: sortOptions(type.options),
  ranges: sortRanges(type.ranges),
});

/** A sort key that puts negative enum numbers last, because the first value of a proto3 enum must be zero. */
const unsigned = (number: number): number => number >>> 0;

const sortOptions = (options: readonly Option[]): readonly Option[] =>
  [...options].sort((a, b) => compare(a.name, b.name));

/** Splits `reserved` and `extensions` statements into one per number, range or name, and sorts them. */
const sortRanges = (ranges: readonly string[]): readonly string[] =>
  ranges
    .flatMap((range) => {
      const [keyword = ''] = range.split(' ');
      // A statement with options is not split, because the options apply to all its ranges.
      if (range.includes('[')) return [range];
      return range
        .slice(keyword.length + 1)
        .split(', ')
        .map((part) => `${keyword} ${part}`);
    })
    .sort((a, b) => numberIn(a) - numberIn(b) || compare(a, b));

const numberIn = (range: string): number => Number(/ (-?\d+)/.exec(range)?.[1] ?? Number.MAX_SAFE_INTEGER);
const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
