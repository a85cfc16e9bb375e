/**
 * Unrolls the loops over a struct's fields into generated functions. One loop that serves all structs accesses each
 * field by a computed name and calls an unknown codec, which V8 can neither cache nor inline. The generated functions
 * call the same codecs, so validation and errors are the same. Their source holds only field names from the schemas.
 * Browser bundles use `struct-code.browser.ts` instead.
 */

import { generated } from '../../platform/generated.ts';
import type { PartsReader } from './message-parts.ts';

export interface Code {
  encode: (value: unknown, raw: Uint8Array[], version: number) => unknown;
  decode: (wire: unknown, raw: PartsReader) => unknown;
}

/**
 * Makes a msgpack struct codec replace its methods with unrolled ones when they are first called. `loops` still
 * handles invalid values, and peers with a protocol version below `newest`.
 */
export function unrolled(
  loops: Code,
  names: readonly string[],
  codes: readonly Code[],
  defaults: readonly (() => unknown)[],
  newest: number,
): Code {
  const named = { loops, codes, defaults, newest };
  const each = (source: (key: string, index: number) => string) => listOf(names, source);
  const fields = () => `const [${each((_, i) => `c${i}`)}] = codes;`;
  const code: Code = {
    encode(value, raw, version) {
      const source = `${fields()} return (value, raw, version) =>
        typeof value !== 'object' || value === null || version < newest
          ? loops.encode(value, raw, version)
          : [${each((key, i) => `c${i}.encode(value[${key}], raw, version)`)}];`;
      code.encode = generated(source, named) ?? loops.encode;
      return code.encode(value, raw, version);
    },
    decode(wire, raw) {
      const source = `${fields()} return (wire, raw) =>
        !Array.isArray(wire)
          ? loops.decode(wire, raw)
          : { ${each((key, i) => `${key}: wire.length > ${i} ? c${i}.decode(wire[${i}], raw) : defaults[${i}]()`)} };`;
      code.decode = generated(source, named) ?? loops.decode;
      return code.decode(wire, raw);
    },
  };
  return code;
}

type Fields = Readonly<Record<string, unknown>>;

/** Returns a function that builds an object from one call of each field's function, in order. */
export function objectReader<Source>(
  fields: readonly (readonly [name: string, read: (source: Source) => unknown])[],
): (source: Source) => Record<string, unknown> {
  const names = fields.map(([name]) => name);
  const source = `const [${listOf(names, (_, i) => `read${i}`)}] = reads;
    return (source) => ({ ${listOf(names, (key, i) => `${key}: read${i}(source)`)} });`;
  return (
    generated(source, { reads: fields.map(([, read]) => read) }) ??
    ((from) => Object.fromEntries(fields.map(([name, read]) => [name, read(from)])))
  );
}

/** Returns a function that passes each field of an object to that field's function, in order. */
export function objectWriter<Target>(
  fields: readonly (readonly [name: string, write: (target: Target, value: unknown) => void])[],
): (target: Target, object: Fields) => void {
  const names = fields.map(([name]) => name);
  const source = `const [${listOf(names, (_, i) => `write${i}`)}] = writes;
    return (target, object) => { ${listOf(names, (key, i) => `write${i}(target, object[${key}])`)} };`;
  return (
    generated(source, { writes: fields.map(([, write]) => write) }) ??
    ((target, object) => {
      for (const [name, write] of fields) write(target, object[name]);
    })
  );
}

const listOf = (names: readonly string[], source: (key: string, index: number) => string): string =>
  names.map((name, index) => source(JSON.stringify(name), index)).join(', ');
