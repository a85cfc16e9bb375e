/**
 * Derives a format-independent type (see `src/values`) from a JSON Schema. The type may be more permissive
 * than the schema (`any` if nothing closer exists), so values must still be validated.
 */

import { ANY, type Field, isNullable, nullable, type Type } from '../../../values/type.ts';
import type { ResolvedSchema } from '../schema-loader.ts';

type Keywords = Readonly<Record<string, unknown>>;

const isKeywords = (json: unknown): json is Keywords =>
  typeof json === 'object' && json !== null && !Array.isArray(json);

const SCALARS: ReadonlyMap<unknown, Type> = new Map(
  (['null', 'boolean', 'integer', 'number'] as const).map((kind) => [kind, { kind }]),
);

export function modelOf({ text, referenced }: ResolvedSchema): Type {
  const root: unknown = JSON.parse(text);
  const documents = new Map(referenced.map(({ name, schema }) => [name, JSON.parse(schema) as unknown]));
  return new Derivation(documents).of(root, root);
}

class Derivation {
  readonly #documents: ReadonlyMap<string, unknown>;
  readonly #known = new Map<Keywords, Type>();

  constructor(documents: ReadonlyMap<string, unknown>) {
    this.#documents = documents;
  }

  /**
   * Derives the type of a subschema.
   * @param document the root schema against which each `$ref` in `schema` is resolved
   */
  of(schema: unknown, document: unknown): Type {
    if (!isKeywords(schema)) return ANY;
    const existing = this.#known.get(schema);
    if (existing) return existing;
    // Cache `ANY` as a placeholder, so that `$ref` cycles terminate. For an object schema, the real type
    // replaces it before the field types are derived.
    this.#known.set(schema, ANY);
    const type = this.#derive(
      schema,
      typeof schema.$id === 'string' && schema.$id[0] !== '#' ? schema : document,
    );
    this.#known.set(schema, type);
    return type;
  }

  #derive(schema: Keywords, document: unknown): Type {
    if (typeof schema.$ref === 'string') return this.#referenced(schema.$ref, document);
    const names: unknown[] = [schema.type ?? impliedType(schema) ?? []].flat();
    const [name, second] = names.filter((each) => each !== 'null');
    if (names.length === 0) return this.#combined(schema, document);
    return second === undefined ? this.#named(name ?? 'null', names.includes('null'), schema, document) : ANY;
  }

  #named(name: unknown, allowsNull: boolean, schema: Keywords, document: unknown): Type {
    const finish = (type: Type): Type => (allowsNull ? nullable(type) : type);
    if (name === 'string')
      return finish(
        typeof schema.format === 'string' ? { kind: name, format: schema.format } : { kind: name },
      );
    if (name === 'array')
      return finish({ kind: name, items: schema.prefixItems ? ANY : this.of(schema.items, document) });
    if (name !== 'object') return finish(SCALARS.get(name) ?? ANY);
    const { properties, additionalProperties: others, patternProperties, required, title } = schema;
    if (!isKeywords(properties) && isKeywords(others) && !patternProperties)
      return finish({ kind: 'map', values: this.of(others, document) });
    const fields: Field[] = [];
    const isOpen = others !== false || patternProperties !== undefined;
    const type = finish({
      kind: 'record',
      name: typeof title === 'string' ? title : '',
      fields,
      isSparse: true,
      isOpen,
    });
    this.#known.set(schema, type);
    const requiredNames = new Set<unknown>(Array.isArray(required) ? required : []);
    for (const [field, each] of Object.entries(isKeywords(properties) ? properties : {})) {
      const fieldType = this.of(each, document);
      const keepsNull = isNullable(fieldType) && requiredNames.has(field);
      fields.push({ name: field, aliases: [], type: fieldType, ...(keepsNull && { keepsNull }) });
    }
    return type;
  }

  /**
   * Unwraps two patterns that schema generators emit: a choice between one type and null, and an `allOf` with
   * a single member.
   */
  #combined({ oneOf, anyOf, allOf }: Keywords, document: unknown): Type {
    const choices = oneOf ?? anyOf ?? allOf;
    if (!Array.isArray(choices)) return ANY;
    const others = choices.filter((each) => !isKeywords(each) || each.type !== 'null');
    if (others.length !== 1) return ANY;
    const type = this.of(others[0], document);
    return choices.length > 1 ? nullable(type) : type;
  }

  #referenced(reference: string, current: unknown): Type {
    const [uri = '', pointer = ''] = reference.split('#');
    const document = uri === '' ? current : this.#documents.get(uri);
    if (pointer !== '' && !pointer.startsWith('/')) return ANY;
    let target = document;
    for (const step of pointer.split('/').slice(1)) {
      const key = decodeURIComponent(step).replaceAll('~1', '/').replaceAll('~0', '~');
      target =
        typeof target === 'object' && target && Object.hasOwn(target, key) && (target as Keywords)[key];
    }
    return this.of(target, document);
  }
}

const impliedType = ({ enum: values }: Keywords): string | undefined =>
  Array.isArray(values) && values.every((each) => typeof each === 'string') ? 'string' : undefined;
