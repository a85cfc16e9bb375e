import { isPlainObject } from '../../../core/platform/plain-object.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import type { AvroType, NamedType, UnionType } from '../../registry/formats/avro/types.ts';
import { ambiguity } from '../record-types.ts';
import { branchName } from './model.ts';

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
    const given = value === undefined ? 'missing' : shown(value);
    const reason = `is ${given}, which is not a valid ${wanted}${detail && `: ${detail}`}`;
    super(`the value ${reason}`);
    this.#reason = reason;
  }

  addStep(step: string): void {
    this.#path = step + this.#path;
    this.message = `${this.#path.replace(/^\./, '')} ${this.#reason}`;
  }
}
registerTwin('AvroTypeError', AvroTypeError);

/** Thrown for a value that several branches of a union accept, instead of guessing its type. */
export class AmbiguousValue extends AvroTypeError {
  constructor(type: UnionType, value: unknown, indexes: readonly number[]) {
    const names = indexes.map((index) => branchName(type.branches[index] as AvroType));
    const wrapping = `fits ${names.join(' and ')}; choose one, as in { '${names[0]}': value }`;
    super(type, value, `it ${typeof value === 'object' ? ambiguity(names) : wrapping}`);
  }
}
registerTwin('AmbiguousValue', AmbiguousValue);

export function within(step: string, error: unknown): unknown {
  if (error instanceof AvroTypeError) error.addStep(step);
  return error;
}

function shown(value: unknown): string {
  try {
    const text = `${JSON.stringify(value, bigints)?.slice(0, 80)}`;
    // The JSON of an instance, such as a `Date`, can look valid.
    const isInstance = typeof Object(value).toJSON === 'function' && !isPlainObject(value);
    return isInstance ? `the ${Object(value).constructor.name} ${text}` : text;
  } catch {
    return 'an object without a JSON form';
  }
}

const nameOf = ({ type, name }: NamedType) => `${type} ${name}`;
const bigints = (_: string, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value);
