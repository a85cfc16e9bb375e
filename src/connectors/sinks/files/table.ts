/** Tracks the columns of one Parquet file. Columns are added as rows with new fields arrive. */

import { type Cell, writable } from './cells.ts';
import { type ColumnType, merged } from './column-types.ts';
import { fitted, type Hint, InferredColumn } from './inferred-column.ts';

/**
 * The types of all columns that a schema declares, keyed by column name, whether or not a row has a value for
 * them. Rows with the same schema share one map.
 */
export type Declared = ReadonlyMap<string, ColumnType | Hint>;

export interface Row {
  readonly declared: Declared;
  /** The row's values, keyed by column name. */
  readonly cells: ReadonlyMap<string, Cell>;
  /** The approximate size of the source record's key and value, in bytes. */
  readonly bytes: number;
}

export interface Column {
  readonly name: string;
  readonly type: ColumnType;
  /** Converts a cell for hyparquet-writer. */
  convert(cell: Cell | undefined): unknown;
}

interface Slot {
  readonly index: number;
  type: ColumnType | InferredColumn;
}

export class Table {
  readonly #inferredColumnsMax: number;
  readonly #slots = new Map<string, Slot>();
  readonly #declared = new WeakSet<Declared>();
  #undeclaredCount = 0;

  constructor(inferredColumnsMax: number) {
    this.#inferredColumnsMax = inferredColumnsMax;
  }

  /**
   * Adds a row and returns its cells in column order. Returns undefined, leaving the table unchanged, if the
   * row's columns do not fit this file, so that the row has to start a new one.
   */
  add({ declared, cells }: Row): (Cell | undefined)[] | undefined {
    let added = 0;
    for (const [name, cell] of cells) {
      if (declared.has(name)) continue;
      const slot = this.#slots.get(name);
      if (!slot) added++;
      else if (cell !== null && !(slot.type instanceof InferredColumn)) return undefined;
    }
    if (this.#undeclaredCount > 0 && this.#undeclaredCount + added > this.#inferredColumnsMax)
      return undefined;
    if (!this.#declared.has(declared) && !this.#declare(declared)) return undefined;
    this.#undeclaredCount += added;
    const ordered: (Cell | undefined)[] = [];
    for (const [name, cell] of cells) {
      const { index, type } = this.#slots.get(name) ?? this.#set(name, new InferredColumn());
      if (type instanceof InferredColumn) type.add(cell);
      ordered[index] = cell;
    }
    return ordered;
  }

  get columns(): Column[] {
    return Array.from(this.#slots, ([name, { type }]) => {
      if (!(type instanceof InferredColumn)) return { name, type, convert: (cell) => writable(cell, type) };
      const inferred = type.type;
      return { name, type: inferred, convert: (cell) => fitted(cell, inferred) };
    });
  }

  #declare(declared: Declared): boolean {
    const types = Array.from(declared, ([name, type]) => {
      const known = this.#slots.get(name)?.type;
      if (typeof type === 'string') return known ?? new InferredColumn();
      if (!(known instanceof InferredColumn)) return merged(known ?? type, type);
      return known.type.kind === 'null' ? type : undefined;
    });
    if (types.includes(undefined)) return false;
    for (const [index, [name, given]] of [...declared].entries()) {
      const type = types[index];
      if (type) this.#set(name, type);
      if (type instanceof InferredColumn && typeof given === 'string') type.expect(given);
    }
    this.#declared.add(declared);
    return true;
  }

  #set(name: string, type: Slot['type']): Slot {
    const slot = { index: this.#slots.get(name)?.index ?? this.#slots.size, type };
    this.#slots.set(name, slot);
    return slot;
  }
}
