/**
 * Makes `instanceof` work across copies of this package in one process: the ES modules and the CommonJS build, or
 * an application's bundle and an installed copy. Every exported error class is registered below its declaration, and
 * so is each class whose instances one entry point creates and another tests.
 */

type Class = abstract new (...args: never[]) => object;

/** The first copy of each class. Later copies are not kept, because a development server loads one per edit. */
const FIRST_COPIES = Symbol.for('odradek.classes');
const scope = globalThis as { [FIRST_COPIES]?: Map<string, Class> };

/** Registers a class. It keeps the built-in `instanceof`, which is faster, until a second copy is registered. */
export function registerTwin(id: string, type: Class): void {
  const brand = Symbol.for(`odradek.${id}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  scope[FIRST_COPIES] ??= new Map();
  const first = scope[FIRST_COPIES].get(id);
  if (first) for (const twin of [first, type]) matchByBrand(twin, brand);
  else scope[FIRST_COPIES].set(id, type);
}

function matchByBrand(type: Class, brand: symbol): void {
  Object.defineProperty(type, Symbol.hasInstance, {
    configurable: true,
    value(this: Class, value: unknown): boolean {
      // Subclasses inherit this method, and must not match the instances of their base class.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && brand in value;
    },
  });
}
