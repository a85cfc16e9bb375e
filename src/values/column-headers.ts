/**
 * The headers with which the PostgreSQL source describes its records to sinks and streams. Each record describes
 * itself, because compaction may remove any other, and partitions have no common order. A reader ignores further parts.
 */

/** On a row: `FORMAT;VERSION;TYPES;KEY[;IDENTITY[;CASELESS]]`, such as `rows;1798580000000;int4,varchar:24,text[];0`. */
export const COLUMNS_HEADER = 'odradek.columns';
/** On a delete whose key has no template: `FORM;TYPES`, where the form is a format for a JSON object, or `text`. */
export const KEY_HEADER = 'odradek.key';
/**
 * On a row whose JSON is ambiguous: an object with PostgreSQL's text of each column that holds a JSON null, and null
 * for each column that holds a placeholder.
 */
export const TEXTS_HEADER = 'odradek.texts';

/** Holds the template of the key. */
export const KEY_TEMPLATE_HEADER = 'odradek.key.template';
/** Marks the tombstone of a key that may have an earlier form. Its row may still exist under a new key. */
export const OUTDATED_KEY_HEADER = 'odradek.key.outdated';
/** The headers that mark a delete of the source, and explain its key. */
export const DELETE_HEADERS: readonly string[] = [KEY_HEADER, KEY_TEMPLATE_HEADER, OUTDATED_KEY_HEADER];
/** On a tombstone of streams: a JSON object with the fields of the deleted row whose text occurs in the key. */
export const KEY_FIELDS_HEADER = 'odradek.key.fields';
/** On the tombstone of a window that shares a partition with the others of its group: `{ key, start, end }` as JSON. */
export const KEY_WINDOW_HEADER = 'odradek.key.window';
/** On a row or tombstone of streams whose group, or a field of it, is null: `all` if that is the whole key, or `part`. */
export const KEY_NULL_HEADER = 'odradek.key.null';
/** On a row of a view: the application and the output that have written it. */
export const VIEW_HEADER = 'odradek.view';

/**
 * The placeholder that Debezium writes for an unchanged TOAST value (the default of
 * `unavailable.value.placeholder`).
 */
export const PLACEHOLDER = '__debezium_unavailable_value';

/** The type of a column, in terms of the types that every database has. */
export interface SourceType {
  /** The name of a built-in type. A domain has its base type, a composite type is `record`, and others are `text`. */
  readonly name: string;
  /** PostgreSQL's type modifier, or -1. */
  readonly modifier: number;
  readonly isArray: boolean;
}

export interface Description {
  readonly format: 'rows' | 'debezium';
  /** Later columns of a table have a higher version. The same columns may have several. */
  readonly version: number;
  /** In the order of the row's fields. */
  readonly types: readonly SourceType[];
  /** The positions of the primary key's fields. */
  readonly key: readonly number[];
  /** The positions of the fields that identify a row, if no constraint does, and the record key has a template. */
  readonly identity?: readonly number[] | undefined;
  /** The positions of the `citext` fields, if there are any. Their type is `text`. */
  readonly caseless?: readonly number[] | undefined;
}

export const printTypes = (types: readonly SourceType[]): string =>
  types
    .map(
      ({ name, modifier, isArray }) => `${name}${modifier < 0 ? '' : `:${modifier}`}${isArray ? '[]' : ''}`,
    )
    .join();

export const parseTypes = (text: string): SourceType[] =>
  text.split(',').map((type) => {
    const [, name = '', modifier = -1, brackets] = /^(\w+)(?::(\d{1,9}))?(\[\])?$/.exec(type) ?? [];
    return { name, modifier: Number(modifier), isArray: brackets !== undefined };
  });

export const printDescription = ({ format, version, types, key, identity, caseless }: Description): string =>
  [
    format,
    version,
    printTypes(types),
    key,
    ...(caseless ? [identity ?? '', caseless] : identity ? [identity] : []),
  ].join(';');

export function parseDescription(text: string): Description | undefined {
  const [format, version = '', types = '', key = '', identity = '', caseless = ''] = text.split(';');
  if ((format !== 'rows' && format !== 'debezium') || !/^\d{1,15}$/.test(version)) return undefined;
  return {
    format,
    version: Number(version),
    types: parseTypes(types),
    key: key.match(/\d+/g)?.map(Number) ?? [],
    identity: identity.match(/\d+/g)?.map(Number),
    caseless: caseless.match(/\d+/g)?.map(Number),
  };
}
