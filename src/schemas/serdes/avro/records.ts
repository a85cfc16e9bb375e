/**
 * Generates code for record readers and writers, because V8 accesses a constant property name many times
 * faster than a variable one. Quoted field names are the only schema text in the code. A Content Security
 * Policy may forbid code generation, so the browser build uses `records.browser.ts` instead.
 */

import { generated } from '../../../core/platform/generated.ts';
import type { Field } from '../../registry/formats/avro/types.ts';
import type { Reader, Writer } from '../bytes.ts';
import * as inBrowsers from './records.browser.ts';
import { within } from './type-error.ts';

const INT_BYTES_MAX = 5;
/**
 * The maximum number of fields in an Avro record for which code is generated. With about 400 integer fields,
 * the generated function would exceed 60 kB of bytecode, above which V8 does not optimize it.
 */
const FIELDS_MAX = 200;

/**
 * Generates a record writer. It encodes 32-bit integers inline, and calls `writers` for all other values. It skips
 * `check` for a plain object.
 */
export function recordWriter(
  fields: readonly Field[],
  writers: readonly Writer[],
  check: inBrowsers.RecordCheck,
): Writer {
  if (fields.length > FIELDS_MAX) return inBrowsers.recordWriter(fields, writers, check);
  const reserve = `bytes = output.reserve(at, ${INT_BYTES_MAX * fields.length});`;
  const reads = fields.map(({ name }, index) => `const v${index} = value[${JSON.stringify(name)}];`);
  const writes = fields.map(({ type }, index) => {
    const write = `field = ${index}; at = w${index}(v${index}, output, at); ${reserve}`;
    return type.type === 'int' || type.type === 'long'
      ? `${intSource(`v${index}`)} else { ${write} }`
      : write;
  });
  const source = `return (value, output, at) => {
    if (value?.constructor !== Object || value.then !== undefined || value[Symbol.toStringTag]) check(value);
    ${reads.join('\n')}
    let field = 0, bits = 0, ${reserve}
    try {
      ${writes.join('\n')}
    } catch (error) {
      throw within('.' + fields[field].name, error);
    }
    return at;
  }`;
  const named = {
    within,
    check,
    fields,
    ...Object.fromEntries(writers.map((write, index) => [`w${index}`, write])),
  };
  return generated(source, named) ?? inBrowsers.recordWriter(fields, writers, check);
}

export function recordReader(names: readonly string[], steps: readonly inBrowsers.ReadStep[]): Reader {
  if (steps.length > FIELDS_MAX) return inBrowsers.recordReader(names, steps);
  const reads = steps.map((_, index) => `const v${index} = r${index}(input);`);
  const fields = names.map((name) => {
    const step = steps.findLastIndex((each) => each.name === name);
    const value = step < 0 ? 'undefined' : `v${step}`;
    // In an object literal, `__proto__` sets the prototype unless it is a computed key.
    return name === '__proto__' ? `['__proto__']: ${value}` : `${JSON.stringify(name)}: ${value}`;
  });
  const source = `return (input) => {
    ${reads.join('\n')}
    return { ${fields.join(', ')} };
  }`;
  const named = Object.fromEntries(steps.map(({ read }, index) => [`r${index}`, read]));
  return generated(source, named) ?? inBrowsers.recordReader(names, steps);
}

/** Returns code that writes a 32-bit integer as a zig-zag varint. */
const intSource = (value: string): string => `
  if (typeof ${value} === 'number' && (${value} | 0) === ${value}) {
    bits = ((${value} << 1) ^ (${value} >> 31)) >>> 0;
    if (bits < 0x80) bytes[at++] = bits;
    else {
      bytes[at++] = bits | 0x80;
      if (bits < 0x4000) bytes[at++] = bits >>> 7;
      else {
        bytes[at++] = (bits >>> 7) | 0x80;
        if (bits < 0x200000) bytes[at++] = bits >>> 14;
        else {
          bytes[at++] = (bits >>> 14) | 0x80;
          if (bits < 0x10000000) bytes[at++] = bits >>> 21;
          else {
            bytes[at++] = (bits >>> 21) | 0x80;
            bytes[at++] = bits >>> 28;
          }
        }
      }
    }
  }`;
