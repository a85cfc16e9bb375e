import type { AvroType } from '../../../src/schemas/registry/formats/avro/types.ts';

/** Returns a seeded generator of random integers below a limit. */
export function draw(seed: number): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fff_ffff;
    return (state >>> 8) % limit;
  };
}

/** Generates a random value in the form that avsc accepts. */
export function randomValue(type: AvroType, below: (limit: number) => number, depth = 0): unknown {
  const next = (each: AvroType) => randomValue(each, below, depth + 1);
  const few = depth > 6 ? 0 : below(3);
  switch (type.type) {
    case 'null':
      return null;
    case 'boolean':
      return below(2) === 1;
    case 'int':
    case 'long':
      return below(1_000_000) - 500_000;
    case 'float':
    case 'double':
      return below(1_000) + 0.5;
    case 'string':
      return 'é'.repeat(below(40));
    case 'bytes':
      return Buffer.from('x'.repeat(below(40)));
    case 'fixed':
      return Buffer.alloc(type.size, below(256));
    case 'enum':
      return type.symbols[below(type.symbols.length)];
    case 'array':
      return Array.from({ length: few }, () => next(type.items));
    case 'map':
      return Object.fromEntries(Array.from({ length: few }, (_, index) => [`k${index}`, next(type.values)]));
    case 'union':
      return next(type.branches[depth > 6 ? 0 : below(type.branches.length)] as AvroType);
    case 'record':
      return Object.fromEntries(type.fields.map((field) => [field.name, next(field.type)]));
  }
}
