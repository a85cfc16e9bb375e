/** The reference model: the types and values of a case, and what a reader with the other schema must get. */

import type { Draft, FieldDraft, Scalar, ScalarDraft, ScalarValue, UnionDraft } from './cases.ts';

/** The first schema, or its successor. */
export type Version = 0 | 1;

export interface Field {
  /** The name in each version that has the field. */
  readonly names: readonly [string | undefined, string | undefined];
  readonly type: Type;
}

export interface RecordType {
  readonly kind: 'record';
  readonly name: string;
  readonly fields: readonly Field[];
}

export interface UnionType {
  readonly kind: 'union';
  readonly name: string;
  readonly branches: readonly RecordType[];
  /** True if every value fits several branches. */
  readonly isAmbiguous: boolean;
  readonly picks: readonly number[];
}

export type Type =
  | ScalarDraft
  | RecordType
  | UnionType
  | { readonly kind: 'list' | 'map' | 'optional'; readonly of: Type; readonly sizes: readonly number[] };

export interface RecordValue {
  readonly type: RecordType;
  /** May include fields of the other version, such as Protobuf's unknown fields. */
  readonly fields: ReadonlyMap<Field, Value>;
}

/** The items of a list or map are an array. The keys of a map are `MAP_KEYS`. */
export type Value = null | ScalarValue | RecordValue | readonly Value[];

/** What a format can express, and how it evolves. */
export interface Rules {
  /** Adapts a scalar to the format's types. */
  scalar?(draft: ScalarDraft): ScalarDraft;
  readonly promotions: readonly `${Scalar} ${Scalar}`[];
  /** The versions that can read a renamed field of the other version. */
  readonly followsRenames: readonly Version[];
  /** The versions that keep the fields which only the other version has. */
  readonly keepsUnknown: readonly Version[];
  /** True if the branches of a union within an event must differ. */
  readonly needsDistinctBranches?: boolean;
  /** If this returns false, the inner type is wrapped in a record. */
  canNest(outer: Draft['kind'], inner: Draft['kind']): boolean;
  /** Returns the value of a field that the writer lacks. */
  absent(type: Type, version: Version): Value;
  /** Returns true if the first schema can read this value of a promoted type. */
  canNarrow(value: ScalarValue): boolean;
}

export const NAMESPACE = 'shop';
export const SYMBOLS = ['NEW', 'PAID', 'LOST'];
const MAP_KEYS = ['é 1', ''];

export const fullName = ({ name }: RecordType | UnionType): string => `${NAMESPACE}.${name}`;
export const fieldsIn = ({ fields }: RecordType, version: Version): Field[] =>
  fields.filter(({ names }) => names[version] !== undefined);
export const hasChanged = ({ names }: Field): boolean => names[0] !== names[1];

export function constantField(name: string, type: Scalar, values: readonly ScalarValue[]): Field {
  return { names: [name, name], type: { kind: 'scalar', types: [type, type], samples: [values, values] } };
}

/** Names the types of a draft, and removes what the format cannot express. Each event starts with `common`. */
export function eventsOf(events: UnionDraft, common: Field, rules: Rules): UnionType {
  let count = 0;
  // `evolves` is false within a field that only one version has.
  const fieldsOf = (drafts: readonly FieldDraft[], evolves: boolean): Field[] =>
    drafts.flatMap(({ change, type }, index): Field[] => {
      const [name, newName] = [`f${index}`, `g${index}`];
      if (change === 'kept' || !evolves) return [{ names: [name, name], type: typeOf(type, evolves) }];
      if (change === 'renamed' && rules.followsRenames.length > 0)
        return [{ names: [name, newName], type: typeOf(type, true) }];
      const removed: Field = { names: [name, undefined], type: typeOf(type, false) };
      const added: Field = { names: [undefined, newName], type: removed.type };
      return { removed: [removed], added: [added], renamed: [removed, added] }[change];
    });
  const unionOf = (draft: UnionDraft, name: string, fields: Field[]): UnionType => ({
    kind: 'union',
    name,
    branches: Array.from({ length: draft.count }, (_, index) => ({
      kind: 'record',
      name: `${name}${'ABC'[index]}`,
      fields: draft.isDistinct ? [...fields, constantField(`only${index}`, 'int', [1])] : fields,
    })),
    isAmbiguous: !draft.isDistinct && draft.count > 1,
    picks: draft.picks,
  });
  const typeOf = (draft: Draft, evolves: boolean): Type => {
    switch (draft.kind) {
      case 'scalar': {
        const scalar = rules.scalar?.(draft) ?? draft;
        const { types, samples } = scalar;
        if (types[0] === types[1] || (evolves && rules.promotions.includes(`${types[0]} ${types[1]}`)))
          return scalar;
        return { kind: 'scalar', types: [types[0], types[0]], samples: [samples[0], samples[0]] };
      }
      case 'record':
        return { kind: 'record', name: `Part${count++}`, fields: fieldsOf(draft.fields, evolves) };
      case 'union': {
        const isDistinct = draft.isDistinct || rules.needsDistinctBranches === true;
        return unionOf({ ...draft, isDistinct }, `Choice${count++}`, fieldsOf(draft.fields, evolves));
      }
      default: {
        const wrapped: Draft = { kind: 'record', fields: [{ change: 'kept', type: draft.of }] };
        return {
          ...draft,
          of: typeOf(rules.canNest(draft.kind, draft.of.kind) ? draft.of : wrapped, evolves),
        };
      }
    }
  };
  return unionOf(events, 'Event', [common, ...fieldsOf(events.fields, true)]);
}

const cyclic = <T>(items: readonly T[], index: number): T => items[index % items.length] as T;

export function sampleOf(type: Type, version: Version, sample: number): Value {
  switch (type.kind) {
    case 'scalar':
      return cyclic(type.samples[version], sample);
    case 'record':
      return recordOf(type, version, (field) => sampleOf(field.type, version, sample));
    case 'union':
      return sampleOf(cyclic(type.branches, cyclic(type.picks, sample)), version, sample);
    case 'optional':
      return cyclic(type.sizes, sample) === 0 ? null : sampleOf(type.of, version, sample);
    default:
      return Array.from({ length: cyclic(type.sizes, sample) }, (_, index) =>
        sampleOf(type.of, version, sample + index),
      );
  }
}

function recordOf(type: RecordType, version: Version, valueIn: (field: Field) => Value): RecordValue {
  return { type, fields: new Map(fieldsIn(type, version).map((field) => [field, valueIn(field)])) };
}

const DEFAULTS: Readonly<Record<Scalar, ScalarValue>> = {
  int: 7,
  boolean: true,
  long: 8n,
  float: 0.5,
  double: 1.5,
  string: 'none',
  bytes: Uint8Array.of(65, 66),
  timestamp: new Date(1_000),
  enum: 1,
};

/** Returns the default that an Avro or JSON schema declares for a field of this type. */
export function declaredDefault(type: Type, version: Version): Value {
  switch (type.kind) {
    case 'scalar':
      return DEFAULTS[type.types[version]];
    case 'record':
      return recordOf(type, version, (field) => declaredDefault(field.type, version));
    case 'union':
      return declaredDefault(type.branches[0] as RecordType, version);
    case 'optional':
      return null;
    default:
      return [declaredDefault(type.of, version)];
  }
}

/** Returns what `reader` gets for a value that the other version wrote, or undefined if reading must fail. */
export function converted(type: Type, value: Value, reader: Version, rules: Rules): Value | undefined {
  if (value === null) return null;
  switch (type.kind) {
    case 'scalar': {
      if (type.types[0] === type.types[1]) return value;
      if (reader === 0 && type.types[0] === 'string') return Buffer.from(value as Uint8Array).toString();
      if (reader === 0) return rules.canNarrow(value as ScalarValue) ? Number(value) : undefined;
      if (type.types[1] === 'bytes') return new TextEncoder().encode(value as string);
      return type.types[1] === 'long' ? BigInt(value as number) : value;
    }
    case 'optional':
      return converted(type.of, value, reader, rules);
    case 'list':
    case 'map': {
      const items = (value as Value[]).map((item) => converted(type.of, item, reader, rules));
      return items.includes(undefined) ? undefined : (items as Value[]);
    }
    default:
      return convertedRecord(value as RecordValue, reader, rules);
  }
}

function convertedRecord({ type, fields }: RecordValue, reader: Version, rules: Rules): Value | undefined {
  const read = new Map<Field, Value>();
  for (const field of type.fields) {
    const isDeclared = field.names[reader] !== undefined;
    const isRenamed = hasChanged(field) && !field.names.includes(undefined);
    const written = isRenamed && !rules.followsRenames.includes(reader) ? undefined : fields.get(field);
    if (written === undefined) {
      if (isDeclared) read.set(field, rules.absent(field.type, reader));
    } else if (isDeclared || rules.keepsUnknown.includes(reader)) {
      const value = converted(field.type, written, reader, rules);
      if (value === undefined) return undefined;
      read.set(field, value);
    }
  }
  return { type, fields: read };
}

/** Returns a type and all types within it. */
export function typesIn(type: Type): Type[] {
  if (type.kind === 'scalar') return [type];
  if (type.kind === 'record') return [type, ...type.fields.flatMap((field) => typesIn(field.type))];
  return [type, ...(type.kind === 'union' ? type.branches : [type.of]).flatMap(typesIn)];
}

type Properties = Record<string, unknown>;

/** One JavaScript representation of values. Lists are always arrays. */
export interface Shape {
  scalar(type: Scalar, value: ScalarValue): unknown;
  map?(entries: Properties): unknown;
  record?(type: RecordType, properties: Properties): unknown;
  branch?(union: UnionType, branch: RecordType, record: unknown): unknown;
  /** Represents an optional value that is present. */
  present?(type: Type, value: unknown): unknown;
  /** Set if a record has no property for a null. */
  readonly omitsNull?: boolean;
  /** Set if a record has no property for a field of the other version. */
  readonly omitsUnknown?: boolean;
}

export function shaped(type: Type, value: Value, version: Version, shape: Shape): unknown {
  if (value === null) return null;
  const inner = (of: Type, item: Value) => shaped(of, item, version, shape);
  switch (type.kind) {
    case 'scalar':
      return shape.scalar(type.types[version], value as ScalarValue);
    case 'optional':
      return shape.present ? shape.present(type.of, inner(type.of, value)) : inner(type.of, value);
    case 'list':
      return (value as Value[]).map((item) => inner(type.of, item));
    case 'map': {
      const entries = (value as Value[]).map((item, index) => [MAP_KEYS[index], inner(type.of, item)]);
      return shape.map?.(Object.fromEntries(entries)) ?? Object.fromEntries(entries);
    }
    case 'union': {
      const branch = (value as RecordValue).type;
      return shape.branch ? shape.branch(type, branch, inner(branch, value)) : inner(branch, value);
    }
    case 'record': {
      const properties: Properties = {};
      for (const [{ names, type: of }, item] of (value as RecordValue).fields) {
        const name = names[version] ?? (shape.omitsUnknown ? undefined : names[1 - version]);
        if (name !== undefined && !(item === null && shape.omitsNull)) properties[name] = inner(of, item);
      }
      return shape.record?.(type, properties) ?? properties;
    }
  }
}
