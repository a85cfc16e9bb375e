/**
 * Bounds the work that a request causes beyond its own bytes. A schema adds default values, a key in the query is copied
 * to every record, and each schema that a request names costs a request to the registry.
 */

import type { ConformOptions } from '../values/conform.ts';
import { printJson } from '../values/json.ts';
import type { Field } from '../values/type.ts';
import type { Budget, Limit } from './budget.ts';
import { tooLarge } from './errors.ts';
import type { Call } from './host.ts';

/** The memory that a field of a record takes before it is encoded, besides its value. */
const FIELD_BYTES = 64;
/** Resolving a schema costs about as much as this many records. */
const ENTRIES_PER_SCHEMA = 1000;
/** A request may name this many schemas, however low `limits.requestEntriesMax` is. */
const SCHEMAS_MIN = 10;

const defaultSizes = new WeakMap<Field, number>();

function sizeOfDefault(field: Field): number {
  const size = defaultSizes.get(field) ?? FIELD_BYTES + printJson(field.default ?? null).length;
  defaultSizes.set(field, size);
  return size;
}

/** Counts the bytes that schemas and the query produce for the records of one request. */
export class Expansion {
  readonly #budget: Budget;
  readonly #limit: Limit;
  #bytes = 0;

  constructor({ budget }: Call) {
    this.#budget = budget;
    this.#limit = budget.limit('expanded');
  }

  /** @throws HttpError if the request has exceeded its limit, or the node has no memory for it now */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > this.#limit.max)
      throw tooLarge(`the records expand beyond ${this.#limit.exceeded()}; send smaller requests`);
    this.#budget.growMemoryTo(this.#bytes);
  }

  /** Runs an encoder. Default values count as they are filled in, because one value can have millions of them. */
  encode(run: (options: ConformOptions) => Uint8Array): Uint8Array {
    this.add(0);
    const before = this.#bytes;
    let defaults = 0;
    const bytes = run({
      onDefault: (field) => {
        defaults++;
        this.add(sizeOfDefault(field));
      },
    });
    // Only the encoded form stays in memory. A default that is encoded in no bytes has still cost time.
    this.#bytes = before;
    this.add(Math.max(bytes.length, defaults));
    return bytes;
  }
}

/** @throws HttpError if a request names too many different schemas */
export function checkSchemaCount({ budget }: Call, count: number): void {
  const entries = budget.limit('records');
  const max = Math.max(SCHEMAS_MIN, Math.floor(entries.max / ENTRIES_PER_SCHEMA));
  if (count > max)
    throw tooLarge(
      `the records name more than the ${max} different schemas that ${entries.exceeded()} allows; send smaller requests`,
    );
}
