/**
 * Checks Protobuf compatibility by the rules that Confluent documents for its registry. Fields are matched by
 * number, so they may be renamed, but their wire encoding must not change.
 */
import {
  ComparisonBudget,
  distinctIncompatibilities,
  enumerate,
  spend,
  spendOnName,
} from '../work-budget.ts';
import { byOneof, type Field, type Message, nested, type ProtoFile } from './syntax.ts';
import { findType, join, mapOf, SCALARS, type Type, type Types } from './types.ts';

interface Side {
  readonly file: ProtoFile;
  readonly types: Types;
}

/** Groups of scalar types that are compatible on the wire. */
const ENCODINGS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    ['int32', 'int64', 'uint32', 'uint64', 'bool', 'enum'].map((type) => [type, 'integer']),
  ),
  ...Object.fromEntries(['sint32', 'sint64'].map((type) => [type, 'signed integer'])),
  ...Object.fromEntries(['fixed32', 'sfixed32'].map((type) => [type, 'integer of 32 bits'])),
  ...Object.fromEntries(['fixed64', 'sfixed64'].map((type) => [type, 'integer of 64 bits'])),
  ...Object.fromEntries(['string', 'bytes'].map((type) => [type, 'text'])),
};

export function protobufIncompatibilities(reader: Side, writer: Side): readonly string[] {
  return ComparisonBudget.limit((budget) =>
    distinctIncompatibilities(new Comparison(reader, writer, budget).files()),
  );
}

class Comparison {
  readonly #reader: Side;
  readonly #writer: Side;
  readonly #budget: ComparisonBudget;
  /** Pairs of messages whose comparison is finished or in progress. */
  readonly #seen = new Map<Message, Set<Message>>();

  constructor(reader: Side, writer: Side, budget: ComparisonBudget) {
    this.#reader = reader;
    this.#writer = writer;
    this.#budget = budget;
  }

  files(): readonly string[] {
    const [to, from] = [this.#reader.file, this.#writer.file];
    const messages = this.#messages(to.messages, from.messages, to.package, from.package, '');
    if (to.package === from.package) return messages;
    return [
      `schema: the package is ${from.package || 'none'} for the writer, ${to.package || 'none'} for the reader`,
      ...messages,
    ];
  }

  #messages(
    readers: readonly Message[],
    writers: readonly Message[],
    readerScope: string,
    writerScope: string,
    path: string,
  ): readonly string[] {
    spend(readers.length + writers.length);
    const byName = new Map(readers.map((message) => [message.name, message]));
    return writers.flatMap((writer) => {
      const here = join(path, writer.name);
      const reader = byName.get(writer.name);
      if (!reader) return [`${here}: the reader has no such message`];
      return this.#message(
        reader,
        writer,
        join(readerScope, writer.name),
        join(writerScope, writer.name),
        here,
      );
    });
  }

  #message(
    reader: Message,
    writer: Message,
    readerScope: string,
    writerScope: string,
    path: string,
  ): readonly string[] {
    const seen = this.#seen.get(reader) ?? new Set();
    this.#seen.set(reader, seen);
    if (seen.has(writer)) return [];
    seen.add(writer);
    return this.#budget.step(() => {
      spend(4 * (reader.fields.length + writer.fields.length));
      const [readers, writers] = [reader, writer].map(
        ({ fields }) => new Map(fields.map((each) => [each.number, each])),
      );
      const incompatibilities = compareOneofs(reader, writer, path);
      for (const field of writer.fields) {
        const here = `${path}.${field.name}`;
        const same = readers?.get(field.number);
        if (same) incompatibilities.push(...this.#field(same, field, readerScope, writerScope, here));
        else if (field.label === 'required')
          incompatibilities.push(`${here}: required by the writer, missing for the reader`);
      }
      for (const field of reader.fields) {
        if (field.label !== 'required' || writers?.has(field.number)) continue;
        incompatibilities.push(`${path}.${field.name}: required by the reader, missing for the writer`);
      }
      return distinctIncompatibilities([
        ...incompatibilities,
        ...this.#messages(nested(reader), nested(writer), readerScope, writerScope, path),
      ]);
    });
  }

  #field(
    reader: Field,
    writer: Field,
    readerScope: string,
    writerScope: string,
    path: string,
  ): readonly string[] {
    const incompatibilities = this.#types(reader.type, writer.type, readerScope, writerScope, path);
    const isNumber = SCALARS.has(writer.type)
      ? ENCODINGS[writer.type] !== 'text'
      : this.#find(this.#writer, writer.type, writerScope)?.isEnum;
    const isRelabelled = reader.label !== writer.label && reader.label !== '' && writer.label !== '';
    if (incompatibilities.length > 0 || !isNumber || !isRelabelled) return incompatibilities;
    return [`${path}: ${writer.label} for the writer, ${reader.label} for the reader`];
  }

  #types(
    reader: string,
    writer: string,
    readerScope: string,
    writerScope: string,
    path: string,
  ): readonly string[] {
    const [toMap, fromMap] = [mapOf(spendOnName(reader)), mapOf(spendOnName(writer))];
    if (toMap && fromMap) {
      return [
        ...this.#types(toMap[0], fromMap[0], readerScope, writerScope, path),
        ...this.#types(toMap[1], fromMap[1], readerScope, writerScope, path),
      ];
    }
    const to = this.#find(this.#reader, reader, readerScope);
    const from = this.#find(this.#writer, writer, writerScope);
    const mismatch = [`${path}: ${writer} cannot be read as ${reader}`];
    if (toMap || fromMap) return mismatch;
    const [toEncoding, fromEncoding] = [encoding(reader, to), encoding(writer, from)];
    if (toEncoding !== fromEncoding) return mismatch;
    if (toEncoding !== 'message') return [];
    if ((to?.name ?? reader) !== (from?.name ?? writer)) return mismatch;
    // Only imported messages need comparing here. The `files` method compares the messages that the reader
    // and writer schemas declare themselves.
    if (!to?.message || !from?.message || !(to.isImported || from.isImported)) return [];
    return this.#message(to.message, from.message, to.fullName, from.fullName, path);
  }

  #find(side: Side, type: string, scope: string): Type | undefined {
    return SCALARS.has(type) ? undefined : findType(side.types, type, scope);
  }
}

function encoding(name: string, type: Type | undefined): string {
  if (type?.isEnum) return 'integer';
  return SCALARS.has(name) ? (ENCODINGS[name] ?? name) : 'message';
}

/**
 * At most one field of a oneof is set, so the reader must not combine fields that the writer could set
 * together. It must not remove a field from a oneof either, or it would see a oneof without a value.
 */
function compareOneofs(reader: Message, writer: Message, path: string): string[] {
  const incompatibilities: string[] = [];
  const before = new Map(writer.fields.map((field) => [field.number, field]));
  for (const [name, fields] of byOneof(reader)) {
    const known = fields.flatMap(({ number }) => before.get(number) ?? []);
    const groups = new Set(known.map((field) => field.oneof ?? field.number));
    if (groups.size > 1) {
      const names = enumerate(known.map((field) => field.name));
      incompatibilities.push(
        `${path}.${name}: the reader expects one of ${names}, which could be set together`,
      );
    }
  }
  const after = new Map(reader.fields.map((field) => [field.number, field]));
  const oneofs = new Set(reader.oneofs.map(({ name }) => name));
  for (const [name, fields] of byOneof(writer)) {
    const missing = fields.filter(({ number }) => !after.has(number));
    // Removing a whole oneof with all its fields is compatible.
    if (!oneofs.has(name) && missing.length === fields.length) continue;
    for (const field of missing) {
      incompatibilities.push(`${path}.${field.name}: the reader lacks this field of the oneof ${name}`);
    }
    const kept = fields.flatMap(({ number }) => after.get(number) ?? []);
    // It is compatible to rename a oneof, or to replace a single-field oneof with a plain field.
    const successor = oneofs.has(name) ? name : kept.find(({ oneof }) => oneof !== undefined)?.oneof;
    if (successor === undefined && kept.length === 1) continue;
    for (const field of kept) {
      if (field.oneof === undefined || field.oneof !== successor)
        incompatibilities.push(`${path}.${field.name}: the field has left the oneof ${name} for the reader`);
    }
  }
  return incompatibilities;
}
