/** Chooses the columns that identify the rows of a table, and those that its topic gets. It performs no I/O. */

import { parseTemplate } from '../../runtime/records.ts';
import type { TableSettings } from '../settings.ts';
import type { TableState } from '../state.ts';
import type { CatalogColumn, Definition, UniqueIndex } from './tables.ts';

export interface Table extends Definition {
  /** The columns that identify a row. A Relation message may flag all. */
  readonly primaryKey: readonly string[];
  /**
   * `unique`: an index enforces the key. `partitions`: each partition has it as its primary key. `declared`: only the
   * config says so. `row`: it consists of all captured columns. `lost`: the table no longer has its former key.
   */
  readonly keyKind: 'unique' | 'partitions' | 'declared' | 'row' | 'lost';
  readonly keyConstraint: string | null;
  /** The columns that are replicated, and that the config allows. */
  readonly captured: readonly CatalogColumn[];
  /** The columns that are excluded now, and those that have had an excluded name. */
  readonly hidden: NonNullable<TableState['hidden']>;
  /** An excluded column that this table lacks, although it replaces one that had it. */
  readonly untraced: string | undefined;
}

type Key = Pick<Table, 'primaryKey' | 'keyKind' | 'keyConstraint'>;

export function tableOf(definition: Definition, known: TableState | undefined): Table {
  const { columns, settings } = definition;
  // A dropped column must leave `exclude`, but stays hidden, because the backlog may hold it under any name.
  const kept = (known?.hidden ?? []).filter(
    (each) => staysHidden(each, settings) || !columns.some(({ id }) => id === each.id),
  );
  const excluded = columns
    .filter(({ name }) => settings.exclude.includes(name))
    .map(({ name, id }) => ({ name, id }));
  const hidden = [
    ...new Map(
      [...kept, ...successorsOf(definition, known), ...excluded].map((each) => [each.id, each]),
    ).values(),
  ];
  const captured = columns.filter(
    ({ name, id, isGenerated }) =>
      !isGenerated && !hidden.some((each) => each.id === id) && (settings.columns?.includes(name) ?? true),
  );
  // A new table has new columns, so nothing shows which of them took the place of an excluded one.
  const untraced =
    known?.shape && known.shape.oid !== definition.oid
      ? kept.find(
          ({ name }) => settings.exclude.includes(name) && !excluded.some((each) => each.name === name),
        )?.name
      : undefined;
  return { ...definition, ...keyOf(definition, captured, known), captured, hidden, untraced };
}

/** Returns the columns of a replacement table that have the names which excluded columns last had in its predecessor. */
function successorsOf(
  { oid, columns, settings }: Definition,
  known: TableState | undefined,
): Table['hidden'] {
  const { shape, layout, hidden = [] } = known ?? {};
  if (!shape || !layout || shape.oid === oid) return [];
  return layout.columns.flatMap(([number, lastName]) => {
    const former = hidden.find(({ id }) => id === `${shape.oid}.${number}`);
    const column = columns.find(({ name }) => name === lastName);
    return former && column && settings.exclude.includes(former.name)
      ? { name: former.name, id: column.id }
      : [];
  });
}

export const replicatedColumns = ({ columns }: Table): CatalogColumn[] =>
  columns.filter(({ isGenerated }) => !isGenerated);

export const staysHidden = (
  { name, isInherited }: Table['hidden'][number],
  settings: TableSettings,
): boolean => settings.exclude.includes(name) || (isInherited === true && settings.isPattern);

/** Returns the columns that were omitted before a table was renamed or detached, so that a pattern does not reveal them. */
export function inheritedExclusions(
  { oid, columns, parts, settings }: Definition,
  entries: readonly TableState[],
): Table['hidden'] {
  const held = ({ shape, topic }: TableState): boolean =>
    topic !== settings.topic && (shape?.oid === oid || parts.some((part) => shape?.parts[part.oid]));
  const { shape } = (settings.isPattern && entries.find(held)) || {};
  if (!shape) return [];
  // A partition numbers its columns independently of its parent.
  const wasOmitted = ({ number, name }: CatalogColumn): boolean =>
    shape.oid === oid
      ? number <= shape.width && !shape.columns.some(([each]) => each === number)
      : !shape.columns.some(([, each]) => each === name);
  return columns
    .filter((each) => !each.isGenerated && wasOmitted(each))
    .map(({ name, id }) => ({ name, id, isInherited: true }));
}

function keyOf(table: Definition, captured: readonly CatalogColumn[], known: TableState | undefined): Key {
  const { settings, indexes, columns, parts } = table;
  const enforced = ({ columns, constraint }: UniqueIndex): Key => ({
    primaryKey: columns,
    keyKind: 'unique',
    keyConstraint: constraint,
  });
  const assumed = (keyKind: Key['keyKind'], primaryKey: readonly string[]): Key => ({
    primaryKey,
    keyKind,
    keyConstraint: null,
  });
  const usable = indexes.filter((index) =>
    index.columns.every((name) => captured.some((each) => each.name === name && !each.isNullable)),
  );
  const indexOn = (names: readonly string[]): UniqueIndex | undefined =>
    usable.find(({ columns }) => isSameSet(columns, names));

  const own = indexes.find(({ isIdentity }) => isIdentity) ?? indexes.find(({ isPrimary }) => isPrimary);
  if (settings.primaryKey) {
    const index = indexOn(settings.primaryKey);
    return index ? enforced(index) : assumed('declared', settings.primaryKey);
  }
  if (own) return enforced(own);
  // A migration may drop a key and add it again. Another key in between would rewrite the whole topic twice.
  if (known?.shape?.oid === table.oid && known.shape.key.kind === 'unique') {
    const names = known.shape.key.numbers.map(
      (number) => columns.find((each) => each.number === number)?.name ?? '',
    );
    const index = indexOn(names);
    return index ? enforced(index) : assumed('lost', []);
  }
  const template = settings.key === undefined ? undefined : parseTemplate(settings.key).columns;
  const fits = (names: readonly string[]): boolean => names.every((name) => template?.includes(name) ?? true);
  const index = usable.find(({ columns }) => fits(columns));
  if (index) return enforced(index);
  const keys = parts.filter(({ kind }) => kind !== 'p').map(({ primaryKey }) => primaryKey);
  // A new partition without the key must not change the key of the others.
  const [first, ...others] = keys.filter((key) => key.length > 0);
  if (table.isPartitioned && first && fits(first) && others.every((key) => isSameSet(key, first)))
    return assumed('partitions', first);
  if (template) return assumed('declared', template);
  return assumed(
    'row',
    captured.map(({ name }) => name),
  );
}

const isSameSet = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((name) => b.includes(name));

/** True if no index orders the rows by their key, so that a snapshot reads them in the order of their pages. */
export const isUnindexed = ({ keyKind }: Table): boolean => keyKind === 'declared' || keyKind === 'row';
