/**
 * Generates pairs of similar Avro schemas. The second is the first with random compatible and incompatible
 * changes.
 */
type Json = string | number | boolean | null | readonly Json[] | { readonly [name: string]: Json };
type Twins = readonly [first: Json, second: Json];

const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'];
const PROMOTED = [
  ['long', 'int'],
  ['double', 'int'],
  ['double', 'float'],
  ['float', 'long'],
  ['bytes', 'string'],
] as const;
const SYMBOLS = ['RED', 'GREEN', 'BLUE', 'GREY'];

/** Draws the same pair for the same seed. */
export function randomAvroTwins(seed: number): readonly [string, string] {
  const [first, second] = new Draw(seed).type(0);
  return [JSON.stringify(first), JSON.stringify(second)];
}

class Draw {
  #state: number;
  #names = 0;
  /** The names of the enclosing records. */
  readonly #around: string[] = [];

  constructor(seed: number) {
    this.#state = seed;
  }

  type(depth: number): Twins {
    const kinds = [
      'primitive',
      'primitive',
      'enum',
      'fixed',
      'array',
      'map',
      'union',
      'record',
      'record',
    ] as const;
    switch (depth === 0 ? 'record' : depth > 4 ? 'primitive' : this.#one(kinds)) {
      case 'primitive':
        return this.#primitive();
      case 'enum':
        return this.#enum();
      case 'fixed':
        return this.#named({ type: 'fixed', size: this.#odds(0.2) ? 8 : 4 }, { type: 'fixed', size: 4 });
      case 'array': {
        const [first, second] = this.type(depth + 1);
        return [
          { type: 'array', items: first },
          { type: 'array', items: second },
        ];
      }
      case 'map': {
        const [first, second] = this.type(depth + 1);
        return [
          { type: 'map', values: first },
          { type: 'map', values: second },
        ];
      }
      case 'union':
        return this.#union(depth);
      case 'record':
        return this.#record(depth);
    }
  }

  #primitive(): Twins {
    if (this.#odds(0.7)) return both(this.#one(PRIMITIVES));
    if (this.#odds(0.2)) return [this.#one(PRIMITIVES), this.#one(PRIMITIVES)];
    const [wide, narrow] = this.#one(PROMOTED);
    return this.#odds(0.7) ? [wide, narrow] : [narrow, wide];
  }

  #enum(): Twins {
    const second = SYMBOLS.slice(0, 1 + this.#below(4));
    const first = this.#odds(0.7) ? second : SYMBOLS.slice(this.#below(2), 2 + this.#below(3));
    const defaultValue = this.#odds(0.5) ? { default: first[0] as string } : {};
    return this.#named({ type: 'enum', symbols: first, ...defaultValue }, { type: 'enum', symbols: second });
  }

  #union(depth: number): Twins {
    const record = this.#around.at(-1);
    if (record && this.#odds(0.3)) return both(['null', record]);
    const first: Json[] = ['null'];
    const second: Json[] = ['null'];
    for (let branches = this.#below(4); branches > 0; branches--) {
      const [one, two] = this.type(depth + 1);
      if (this.#odds(0.9)) first.push(one);
      if (this.#odds(0.9)) second.push(two);
    }
    const unions = [distinct(first), distinct(second)] as const;
    if (this.#odds(0.1)) return [this.#oneBranch(unions[0]), unions[1]];
    return this.#odds(0.1) ? [unions[0], this.#oneBranch(unions[1])] : unions;
  }

  /** Reduces a union to a branch. A reference stays optional, because a record that requires itself has no value. */
  #oneBranch(union: readonly Json[]): Json {
    const last = union.at(-1) as Json;
    return this.#around.includes(last as string) ? union : last;
  }

  #record(depth: number): Twins {
    const name = `T${this.#names++}`;
    this.#around.push(name);
    const first: Json[] = [];
    const second: Json[] = [];
    for (let fields = this.#below(4); fields > 0; fields--) {
      const [one, two] = this.type(depth + 1);
      const name = `f${fields}`;
      const value = this.#odds(0.7) ? defaultValue(one) : undefined;
      const alias = this.#odds(0.1);
      const field = { ...(alias ? { name: `${name}_new`, aliases: [name] } : { name }), type: one };
      if (this.#odds(0.9)) first.push(value === undefined ? field : { ...field, default: value });
      if (this.#odds(0.9)) second.push({ name, type: two });
    }
    this.#around.pop();
    // A record that refers to itself keeps its name.
    const recursive = JSON.stringify([first, second]).includes(`"${name}"`);
    const types = [
      { type: 'record', fields: first },
      { type: 'record', fields: second },
    ] as const;
    return recursive
      ? [
          { name, ...types[0] },
          { name, ...types[1] },
        ]
      : this.#named(...types, name);
  }

  #named(first: Record<string, Json>, second: Record<string, Json>, name = `T${this.#names++}`): Twins {
    const changed = this.#odds(0.05)
      ? { name: `${name}_new` }
      : this.#odds(0.05)
        ? { name: `${name}_new`, aliases: [name] }
        : this.#odds(0.05)
          ? { name, namespace: 'other' }
          : { name };
    return [
      { ...changed, ...first },
      { name, ...second },
    ];
  }

  #one<T>(choices: readonly T[]): T {
    return choices[this.#below(choices.length)] as T;
  }

  #odds(chance: number): boolean {
    return this.#below(1000) < chance * 1000;
  }

  /** A number from 0 up to `limit`, by the mulberry32 generator. */
  #below(limit: number): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
  }
}

const both = (type: Json): Twins => [type, type];

/** Flattens nested unions and removes duplicate types, as Avro requires. */
function distinct(types: readonly Json[]): Json[] {
  const seen = new Set<Json | undefined>();
  return types.flat().filter((type) => {
    const named = type as { readonly type?: string; readonly name?: string };
    const kind = typeof type === 'string' ? type : (named.name ?? named.type);
    return !seen.has(kind) && seen.add(kind);
  });
}

/** Returns a valid default for a type, or undefined for a recursive reference, which has none. */
function defaultValue(type: Json): Json | undefined {
  if (Array.isArray(type)) return defaultValue(type[0] as Json);
  if (typeof type === 'string') {
    if (type === 'null') return null;
    if (type === 'boolean') return false;
    if (type === 'string' || type === 'bytes') return '';
    return PRIMITIVES.includes(type) ? 0 : undefined;
  }
  const { type: kind, ...of } = type as unknown as Definition;
  if (kind === 'array') return [];
  if (kind === 'map') return {};
  if (kind === 'enum') return of.symbols[0];
  if (kind === 'fixed') return '\0'.repeat(of.size);
  const values = of.fields.map((field) => [field.name, defaultValue(field.type)] as const);
  return values.some(([, value]) => value === undefined) ? undefined : (Object.fromEntries(values) as Json);
}
interface Definition {
  readonly type: string;
  readonly symbols: readonly string[];
  readonly size: number;
  readonly fields: readonly { readonly name: string; readonly type: Json }[];
}
