/**
 * Builds functions that encode plain JavaScript values as Avro. They are composed of closures, except that
 * Node.js uses generated code for records (see `records.ts`).
 */

import { markOf, recordName } from '../../../core/platform/record-names.ts';
import { nearest } from '../../../core/platform/text/nearest.ts';
import { Mismatch } from '../../../values/conform-scalar.ts';
import { floatOf, shortestFloat32 } from '../../../values/numbers.ts';
import { whyOpaque, whyOpaqueKeys } from '../../../values/opaque.ts';
import type { AvroType, Field, RecordType, UnionType } from '../../registry/formats/avro/types.ts';
import { Output, type Writer } from '../bytes.ts';
import { plainDefault } from './defaults.ts';
import { logicalTypeOf } from './logical-types.ts';
import { branchesFor, fits, isLong, isObject, unknownFields } from './matching.ts';
import { recordWriter } from './records.ts';
import { storedValue } from './rich-values.ts';
import { AmbiguousValue, AvroTypeError, within } from './type-error.ts';

interface Context {
  readonly known: Map<AvroType, Writer>;
  readonly trials: Trials;
  readonly strict: boolean;
  readonly logicalTypes: boolean;
}

/** Builds a writer. The writer throws a TypeError for a value that does not match the type. */
export function writerOf(
  type: AvroType,
  { strict = false, logicalTypes = false }: Partial<Pick<Context, 'strict' | 'logicalTypes'>> = {},
): Writer {
  return build(type, { known: new Map(), trials: new Trials(), strict, logicalTypes });
}

function build(type: AvroType, context: Context): Writer {
  const { known } = context;
  const existing = known.get(type);
  if (existing) return existing;
  // A type may be recursive, so cache a forwarding function before building the real writer.
  let writer: Writer = (_, __, at) => at;
  known.set(type, (value, output, at) => writer(value, output, at));
  writer = create(type, context);
  if (context.strict) writer = strictly(type, writer);
  if (context.logicalTypes) writer = fromRich(type, writer);
  known.set(type, writer);
  return writer;
}

function create(type: AvroType, context: Context): Writer {
  const checked =
    (write: Writer<never>): Writer =>
    (value, output, at) => {
      if (!fits(type, value)) throw new AvroTypeError(type, value);
      return write(value as never, output, at);
    };
  switch (type.type) {
    case 'null':
      return checked((_, __, at) => at);
    case 'boolean':
      return checked((value: boolean, output, at) => output.byte(at, value ? 1 : 0));
    case 'int':
      return checked((value: number, output, at) => output.long(at, value));
    case 'long':
      return (value, output, at) => {
        if (!isLong(value)) throw new AvroTypeError(type, value);
        return output.long(at, value);
      };
    case 'float':
      return checked((value: number, output, at) => output.float(at, value));
    case 'double':
      return checked((value: number, output, at) => output.double(at, value));
    case 'string':
      return (value, output, at) => {
        if (typeof value !== 'string') throw new AvroTypeError(type, value);
        return output.text(at, value);
      };
    case 'bytes':
      return checked((value: Uint8Array, output, at) => output.raw(output.long(at, value.length), value));
    case 'fixed':
      return checked((value: Uint8Array, output, at) => output.raw(at, value));
    case 'enum': {
      const indexes = new Map(type.symbols.map((symbol, index) => [symbol, index]));
      return checked((value: string, output, at) => output.long(at, indexes.get(value) ?? 0));
    }
    case 'array': {
      const write = build(type.items, context);
      return (value, output, at) => {
        if (!Array.isArray(value)) throw new AvroTypeError(type, value);
        let end = value.length > 0 ? output.long(at, value.length) : at;
        let index = 0;
        try {
          for (; index < value.length; index++) end = write(value[index], output, end);
        } catch (error) {
          throw within(`[${index}]`, error);
        }
        return output.byte(end, 0);
      };
    }
    case 'map': {
      const write = build(type.values, context);
      return (value, output, at) => {
        if (!isObject(value)) throw new AvroTypeError(type, value);
        const problem = value instanceof Map ? whyOpaqueKeys(value) : whyOpaque(value);
        if (problem) throw new AvroTypeError(type, value, problem);
        const entries = value instanceof Map ? [...value] : Object.entries(value);
        let end = entries.length > 0 ? output.long(at, entries.length) : at;
        for (const [key, item] of entries) {
          end = output.text(end, String(key));
          try {
            end = write(item, output, end);
          } catch (error) {
            throw within(`.${key}`, error);
          }
        }
        return output.byte(end, 0);
      };
    }
    case 'record': {
      const writers = type.fields.map((field) => fieldWriter(field, context));
      return recordWriter(type.fields, writers, (value) => {
        if (!isObject(value)) throw new AvroTypeError(type, value);
        const problem = whyOpaque(value, type.fields);
        if (problem) throw new AvroTypeError(type, value, problem);
      });
    }
    case 'union':
      return unionWriter(type, context);
  }
}

function fieldWriter({ name, type, default: defaultValue }: Field, context: Context): Writer {
  const write = build(type, context);
  // If a field has a name such as `constructor`, an object that omits it still inherits a value from
  // `Object.prototype`. Look up that value, so that the writer can treat it as an absent field.
  const inherited = ({} as Record<string, unknown>)[name];
  if (defaultValue === undefined && inherited === undefined) return write;
  let writeDefault: Writer | undefined;
  return (value, output, at) => {
    if (value !== undefined && value !== inherited) return write(value, output, at);
    if (defaultValue === undefined) return write(undefined, output, at);
    writeDefault ??= writerOf(type);
    return writeDefault(plainDefault(type, defaultValue, false), output, at);
  };
}

function unionWriter(type: UnionType, context: Context): Writer {
  const writers = type.branches.map((branch) => build(branch, context));
  const choose = branchesFor(type, context.logicalTypes);
  const { trials } = context;
  const accepts = (index: number, value: unknown): boolean => trials.accepts(writers[index] as Writer, value);
  const write: Writer = (value, output, at) => {
    let failure: unknown;
    for (const [index, chosen, rivals] of choose(value)) {
      let end: number;
      try {
        end = (writers[index] as Writer)(chosen, output, output.long(at, index));
      } catch (error) {
        if (error instanceof AmbiguousValue) throw error;
        failure ??= error;
        continue;
      }
      const others = rivals?.filter((rival) => accepts(rival, chosen));
      if (!others?.length) return end;
      throw new AmbiguousValue(type, value, [index, ...others]);
    }
    throw failure ?? new AvroTypeError(type, value, whyNoBranch(value));
  };
  return type.branches.filter((branch) => 'name' in branch).length > 1 ? trials.around(write) : write;
}

function whyNoBranch(value: unknown): string | undefined {
  if (markOf(value)?.isChosen) return `it has no branch ${recordName(value)}`;
  return isObject(value) && 'then' in value ? whyOpaque(value) : undefined;
}

/** Remembers which branches accept a value until the outermost union is written. Nested unions would try them exponentially often. */
class Trials {
  readonly #results = new Map<unknown, Map<Writer, boolean>>();
  #depth = 0;

  around(write: Writer): Writer {
    return (value, output, at) => {
      this.#depth++;
      try {
        return write(value, output, at);
      } finally {
        if (--this.#depth === 0 && this.#results.size > 0) this.#results.clear();
      }
    };
  }

  accepts(write: Writer, value: unknown): boolean {
    const results = this.#results.get(value) ?? new Map<Writer, boolean>();
    if (this.#depth > 0) this.#results.set(value, results);
    if (!results.has(write))
      try {
        write(value, new Output(), 0);
        results.set(write, true);
      } catch (error) {
        results.set(write, error instanceof AmbiguousValue);
      }
    return results.get(write) as boolean;
  }
}

/** Wraps a writer so that it rejects values whose fields it would drop or whose numbers it would round. */
function strictly(type: AvroType, write: Writer): Writer {
  const lossOf = (value: unknown): string | undefined => {
    if (type.type === 'record') return isObject(value) ? unknownField(type, value) : undefined;
    if (type.type === 'float' && typeof value === 'number' && floatOf(value, 32) === undefined)
      return `it would be rounded to ${shortestFloat32(value)}`;
    const isBroken = type.type === 'string' && typeof value === 'string' && /\p{Surrogate}/u.test(value);
    return isBroken ? 'UTF-8 cannot encode a lone surrogate' : undefined;
  };
  return (value, output, at) => {
    const loss = lossOf(value);
    if (loss) throw new AvroTypeError(type, value, loss);
    return write(value, output, at);
  };
}

function unknownField(type: RecordType, value: Record<string, unknown>): string | undefined {
  if (hasOnlyFieldsInOrder(type, value)) return undefined;
  const [name] = unknownFields(type, value);
  if (name === undefined) return undefined;
  const names = type.fields.map((field) => field.name);
  const similar = nearest(name, names);
  return `it has no field ${JSON.stringify(name)}${similar ? `; the nearest is "${similar}"` : ''}`;
}

/** Most objects have their keys in schema order, which this confirms without allocating. */
function hasOnlyFieldsInOrder({ fields }: RecordType, value: object): boolean {
  let index = 0;
  for (const key in value) if (fields[index++]?.name !== key) return false;
  return true;
}

function fromRich(type: AvroType, write: Writer): Writer {
  const logical = logicalTypeOf(type);
  if (!logical) return write;
  return (value, output, at) => {
    const stored = storedValue(logical, value);
    if (stored instanceof Mismatch) throw new AvroTypeError(type, value, stored.detail);
    return write(stored, output, at);
  };
}
