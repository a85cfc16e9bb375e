/** Random Avro schemas with every logical type, and values of them at the edges of their ranges, as Avro encodes them. */

import { draw } from './random-values.ts';

const varint = (value: bigint): number[] => {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, (value << 1n) ^ (value >> 63n));
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return [...bytes, Number(rest)];
};
const counted = (bytes: Iterable<number>) => [...varint(BigInt([...bytes].length)), ...bytes];

const INTS = [0n, 1n, -1n, 19_999n, 86_399_999n, 2n ** 31n - 1n, -(2n ** 31n)];
const LONGS = [
  ...INTS,
  1_704_110_400_123n,
  20_240_101_120_000n,
  2n ** 53n + 1n,
  2n ** 63n - 1n,
  -(2n ** 63n),
];
const FLOATS = [0, -0, 1, 0.1, 1e21, 2 ** 53, 5e-324, 3.4e38, 1.5e-45, Infinity, -Infinity, NaN];
const TEXTS = [
  '',
  'A',
  '12',
  '1.50',
  'NaN',
  'QUJD',
  '2024-01-01',
  '12:00:00',
  'null',
  'é\u0000\n"😀',
  '\ufffd',
];
const NAMES = ['a', 'b', 'null', 'string', 'map', 'R0', 'R1', '__proto__', 'constructor'];

export interface RandomAvro {
  readonly schema: unknown;
  /** The name of its branch in a union. */
  readonly name: string;
  bytes(): number[];
}

export function randomAvro(seed: number): RandomAvro {
  const below = draw(seed);
  const pick = <T>(items: readonly T[]) => items[below(items.length)] as T;
  const some = (count: number) => Array.from({ length: count }, () => below(256));
  let types = 0;
  const of = (type: string, bytes: () => number[], more = {}): RandomAvro => {
    const name = ['record', 'enum', 'fixed'].includes(type) ? `R${types++}` : undefined;
    return { schema: { type, name, ...more }, name: name ?? type, bytes };
  };
  const number = (type: string, values: readonly bigint[], logicalType?: string) =>
    of(type, () => varint(pick(values)), { logicalType });
  const float = (type: string, array: Float32ArrayConstructor | Float64ArrayConstructor) =>
    of(type, () => [...new Uint8Array(array.of(below(2) ? pick(FLOATS) : below(1e6) / 7).buffer)]);
  const unscaled = () => (below(4) ? [pick([1, 0x7f, 0x80, 0xfe]), ...some(below(12))] : [0]);
  const scalars = [
    () => of('null', () => []),
    () => of('boolean', () => [below(2)]),
    () => number('int', INTS, pick([undefined, 'date'])),
    () => number('long', LONGS),
    () => number('long', LONGS, `${pick(['', 'local-'])}timestamp-${pick(['millis', 'micros', 'nanos'])}`),
    () => number('int', [0n, 86_399_999n], 'time-millis'),
    () => number('long', [1n, 86_399_999_999n], 'time-micros'),
    () => float('float', Float32Array),
    () => float('double', Float64Array),
    () => of('string', () => counted(Buffer.from(pick(TEXTS)))),
    () =>
      of('string', () => counted(Buffer.from('123e4567-E89B-12d3-a456-426614174000')), {
        logicalType: 'uuid',
      }),
    () => of('bytes', () => counted(some(below(5)))),
    () => of('bytes', () => counted(unscaled()), { logicalType: 'decimal', precision: 38, scale: below(4) }),
    () => of('bytes', () => counted([...counted(unscaled()), 2 * below(9)]), { logicalType: 'big-decimal' }),
    () => of('fixed', () => some(3), { size: 3 }),
    () =>
      of('fixed', () => [pick([0, 255]), ...some(3)], {
        size: 4,
        logicalType: 'decimal',
        precision: 9,
        scale: 2,
      }),
    () => of('fixed', () => some(16), { size: 16, logicalType: 'uuid' }),
    () => of('fixed', () => some(12), { size: 12, logicalType: 'duration' }),
    () => of('enum', () => [2 * below(3)], { symbols: ['A', 'NaN', 'QUJD'] }),
  ];
  const block = (items: number[][]) => [...(items.length > 0 ? [2 * items.length, ...items.flat()] : []), 0];
  const few = (names: readonly string[], most: number) => [
    ...new Set(Array.from({ length: below(most + 1) }, () => pick(names))),
  ];

  function type(depth: number, inUnion = false): RandomAvro {
    const kind = depth > 3 ? 0 : below(inUnion ? 7 : 10);
    if (kind < 3) return pick(scalars)();
    if (kind < 5) {
      const fields = few(NAMES.slice(0, pick([2, 9])), 3).map((name) => ({ name, of: type(depth + 1) }));
      const declared = fields.map(({ name, of }) => ({ name, type: of.schema }));
      return of('record', () => fields.flatMap((field) => field.of.bytes()), { fields: declared });
    }
    if (kind < 7) {
      const item = type(depth + 1);
      if (kind === 5) return of('array', () => block(few(NAMES, 3).map(item.bytes)), { items: item.schema });
      const entry = (key: string) => [...counted(Buffer.from(key)), ...item.bytes()];
      return of('map', () => block(few([...NAMES, '2', '1'], 2).map(entry)), { values: item.schema });
    }
    const drawn = Array.from({ length: 1 + below(5) }, () => type(depth + 1, true));
    const branches = [...new Map(drawn.map((each) => [each.name, each])).values()];
    const bytes = () => {
      const index = below(branches.length);
      return [2 * index, ...(branches[index] as RandomAvro).bytes()];
    };
    return { schema: branches.map(({ schema }) => schema), name: 'union', bytes };
  }

  const { schema, bytes } = type(0);
  return of('record', bytes, { fields: [{ name: 'value', type: schema }] });
}
