/**
 * Assembles Parquet rows from the definition and repetition levels of their columns (the Dremel encoding).
 * The hyparquet library's assembly is not used because it builds plain objects, which reorder map keys and
 * drop duplicates.
 */

import type { SchemaTree } from 'hyparquet';
import { excerpt, printJson, scalarText } from '../../../values/json.ts';
import { bare, type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import type { ColumnCursor } from './column.ts';

/** Reads the next value of a field. */
type Read = () => Value;

interface Reader {
  readonly read: Read;
  readonly columns: readonly ColumnCursor[];
}

interface Parent {
  readonly path: readonly SchemaTree[];
  readonly definition: number;
  readonly repetition: number;
}

type OpenColumn = (schemaPath: SchemaTree[]) => ColumnCursor;

/** Returns a reader of whole Parquet rows. It calls `open` for each column, in schema order. */
export function rowReader(root: SchemaTree, open: OpenColumn): Reader {
  return groupReader(root, { path: [root], definition: 0, repetition: 0 }, open);
}

function fieldReader(node: SchemaTree, parent: Parent, open: OpenColumn): Reader {
  const { repetition_type: kind } = node.element;
  const definition = parent.definition + (kind === 'REQUIRED' ? 0 : 1);
  const repetition = parent.repetition + (kind === 'REPEATED' ? 1 : 0);
  const { read, columns } = presentReader(
    node,
    { path: [...parent.path, node], definition, repetition },
    open,
  );
  const [first] = columns;
  if (!first || kind === 'REQUIRED') return { read, columns };
  return {
    columns,
    read: () => {
      if (first.definition < definition) {
        for (const column of columns) column.skip(definition);
        return kind === 'REPEATED' ? [] : null;
      }
      if (kind !== 'REPEATED') return read();
      const items = [read()];
      while (first.repetition === repetition) items.push(read());
      return items;
    },
  };
}

/**
 * Returns a reader for the value of a Parquet field. The caller must already have ruled out that the value is
 * null.
 */
function presentReader(node: SchemaTree, self: Parent, open: OpenColumn): Reader {
  const { element, children } = node;
  if (children.length === 0) {
    const column = open([...self.path]);
    return { columns: [column], read: () => column.next() };
  }
  const annotation = element.logical_type?.type ?? element.converted_type;
  const [child] = children;
  const isCollection = annotation === 'LIST' || annotation === 'MAP' || annotation === 'MAP_KEY_VALUE';
  if (!isCollection || children.length > 1 || child?.element.repetition_type !== 'REPEATED')
    return groupReader(node, self, open);
  const { read, columns } = fieldReader(child, self, open);
  if (annotation === 'LIST' && isListItem(child, element.name)) return { read, columns };
  const entries = () => (read() as readonly Fields[]).map((entry) => [...entry.values()]);
  if (annotation === 'LIST') return { columns, read: () => entries().map(([item = null]) => item) };
  return { columns, read: () => mapOf(entries(), node) };
}

/**
 * Returns true if the repeated field of a Parquet LIST is the list item itself, as in older files, rather
 * than a wrapper around the item.
 */
const isListItem = ({ element, children }: SchemaTree, listName: string): boolean =>
  children.length !== 1 ||
  children[0]?.element.repetition_type === 'REPEATED' ||
  element.name === 'array' ||
  element.name === `${listName}_tuple`;

function groupReader({ children }: SchemaTree, self: Parent, open: OpenColumn): Reader {
  const fields = new Map<string, Reader>();
  for (const child of children) {
    if (fields.has(child.element.name)) throw new Error(`two columns have the name ${child.path.join('.')}`);
    fields.set(child.element.name, fieldReader(child, self, open));
  }
  return {
    columns: [...fields.values()].flatMap(({ columns }) => columns),
    read: () => {
      const values = new Map<string, Value>();
      for (const [name, field] of fields) values.set(name, field.read());
      return values;
    },
  };
}

/** Builds a map from the entries of a Parquet MAP. Non-string keys are converted to strings, as in JSON. */
function mapOf(entries: readonly (readonly Value[])[], node: SchemaTree): Fields {
  const map = new Map<string, Value>();
  for (const [given = null, value = null] of entries) {
    const key = bare(given);
    const text = isFields(key) || isList(key) ? printJson(key) : scalarText(key);
    if (map.has(text)) throw new Error(`column ${node.path.join('.')}: the key ${excerpt(key)} occurs twice`);
    map.set(text, value);
  }
  return map;
}
