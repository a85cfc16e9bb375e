import type { AvroType, NamedType } from '../../registry/formats/avro/types.ts';

/**
 * Thrown for a value that does not match its Avro type. Enclosing records and arrays prepend their part of
 * the path.
 */
export class AvroTypeError extends TypeError {
  readonly #reason: string;
  #path = '';

  /** @param detail the cause of the mismatch or its remedy, which is appended to the error message */
  constructor(type: AvroType, value: unknown, detail = '') {
    const wanted = type.type === 'union' ? 'value of its union' : 'name' in type ? nameOf(type) : type.type;
    const given = value === undefined ? 'missing' : `${JSON.stringify(value, bigints)?.slice(0, 80)}`;
    const reason = `is ${given}, which is not a valid ${wanted}${detail && `: ${detail}`}`;
    super(`the value ${reason}`);
    this.#reason = reason;
  }

  addStep(step: string): void {
    this.#path = step + this.#path;
    this.message = `${this.#path.replace(/^\./, '')} ${this.#reason}`;
  }
}

export function within(step: string, error: unknown): unknown {
  if (error instanceof AvroTypeError) error.addStep(step);
  return error;
}

const nameOf = ({ type, name }: NamedType) => `${type} ${name}`;
const bigints = (_: string, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value);
