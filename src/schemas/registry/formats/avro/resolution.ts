/**
 * Checks whether a reader schema can read data of a writer schema (Avro 1.12, "Schema Resolution"). The
 * results match Apache Avro's SchemaCompatibility, which Confluent's registry uses: namespaces and logical
 * types are ignored.
 */
import {
  ComparisonBudget,
  distinctIncompatibilities,
  enumerate,
  spend,
  spendOnText,
} from '../work-budget.ts';
import { shortName } from './names.ts';
import {
  type AvroSchema,
  type AvroType,
  describe,
  type EnumType,
  type NamedType,
  type RecordType,
} from './types.ts';

/** The reader types that each writer type can be promoted to. */
const PROMOTIONS: Partial<Record<AvroType['type'], readonly AvroType['type'][]>> = {
  int: ['long', 'float', 'double'],
  long: ['float', 'double'],
  float: ['double'],
  string: ['bytes'],
  bytes: ['string'],
};

export function avroIncompatibilities(reader: AvroSchema, writer: AvroSchema): readonly string[] {
  const start = 'name' in reader.type ? shortName(reader.type.name) : 'schema';
  return ComparisonBudget.limit((budget) => {
    const comparison = new Comparison(budget);
    return [...comparison.compare(reader.type, writer.type, start), ...comparison.ambiguous];
  });
}

class Comparison {
  /**
   * The error messages for reader fields that match several writer fields by name or alias. They are
   * collected separately, because an ambiguous field makes the schemas incompatible even if another branch of
   * an enclosing union matches.
   */
  readonly ambiguous: string[] = [];
  /**
   * The comparison results, keyed by reader type and then by writer type. A pair counts as compatible while
   * it is being compared, so that recursion terminates.
   */
  readonly #compared = new Map<AvroType, Map<AvroType, readonly string[]>>();
  readonly #budget: ComparisonBudget;

  constructor(budget: ComparisonBudget) {
    this.#budget = budget;
  }

  compare(reader: AvroType, writer: AvroType, path: string): readonly string[] {
    spend(1);
    const compared = this.#compared.get(reader) ?? new Map<AvroType, readonly string[]>();
    this.#compared.set(reader, compared);
    const before = compared.get(writer);
    spend(before?.length ?? 0);
    if (before) return before;
    compared.set(writer, []);
    const incompatibilities = this.#budget.step(() => this.#types(reader, writer, path));
    // Report each incompatibility once, even if the type is used in many places.
    const distinct = distinctIncompatibilities(incompatibilities);
    compared.set(writer, distinct);
    return distinct;
  }

  #types(reader: AvroType, writer: AvroType, path: string): readonly string[] {
    if (writer.type === 'union')
      return writer.branches.flatMap((branch) => this.compare(reader, branch, path));
    if (reader.type === 'union') {
      if (reader.branches.some((branch) => this.compare(branch, writer, path).length === 0)) return [];
      return [
        `${path}: ${describe(writer)} cannot be read as any of ${enumerate(reader.branches.map(describe))}`,
      ];
    }
    if (reader.type === 'array' && writer.type === 'array')
      return this.compare(reader.items, writer.items, `${path}[]`);
    if (reader.type === 'map' && writer.type === 'map')
      return this.compare(reader.values, writer.values, `${path}{}`);
    if ('name' in reader && reader.type === writer.type)
      return this.#named(reader, writer as NamedType, path);
    if (reader.type === writer.type || PROMOTIONS[writer.type]?.includes(reader.type)) return [];
    return [`${path}: ${describe(writer)} cannot be read as ${describe(reader)}`];
  }

  #named(reader: NamedType, writer: NamedType, path: string): readonly string[] {
    spend(reader.aliases.length * (1 + writer.name.length / 32));
    if (
      shortName(spendOnText(reader.name)) !== shortName(spendOnText(writer.name)) &&
      !reader.aliases.includes(writer.name)
    ) {
      return [
        `${path}: ${describe(writer)} cannot be read as ${describe(reader)}, which has no such name or alias`,
      ];
    }
    if (reader.type === 'record') return this.#records(reader, writer as RecordType, path);
    if (reader.type === 'enum') return missingSymbols(reader, writer as EnumType, path);
    const { size } = writer as typeof reader;
    return size === reader.size ? [] : [`${path}: ${size} bytes cannot be read as ${reader.size} bytes`];
  }

  #records(reader: RecordType, writer: RecordType, path: string): readonly string[] {
    spend(2 * writer.fields.length);
    const byName = new Map(writer.fields.map((field) => [field.name, field]));
    return reader.fields.flatMap((field) => {
      const here = `${path}.${field.name}`;
      // Find the writer fields that match this field by name or alias.
      spend(8 + 2 * field.aliases.length);
      const names = new Set([field.name, ...field.aliases].map(spendOnText));
      const [written, ...others] = [...names].flatMap((name) => byName.get(name) ?? []);
      if (!written)
        return field.default === undefined
          ? [`${here}: missing from the writer schema, and it has no default`]
          : [];
      if (others.length === 0) return this.compare(field.type, written.type, here);
      const found = enumerate([written, ...others].map(({ name }) => name));
      this.ambiguous.push(`${here}: more than one written field has its name or an alias of it: ${found}`);
      return [];
    });
  }
}

function missingSymbols(reader: EnumType, writer: EnumType, path: string): readonly string[] {
  spend(reader.symbols.length + writer.symbols.length);
  const known = new Set(reader.symbols);
  const missing = writer.symbols.filter((symbol) => !known.has(spendOnText(symbol)));
  if (missing.length === 0 || reader.default !== undefined) return [];
  return [`${path}: the reader lacks ${enumerate(missing)}, and the enum has no default`];
}
