/**
 * Computes a digest of functions and of all that they can reach: captured variables, imports and environment variables.
 * Equal digests must mean equal results. So every word of a function counts as a variable, and whatever has hidden
 * state, such as a socket or a private field, leaves the functions without a digest.
 */

import { createHash } from 'node:crypto';
import { types } from 'node:util';
import { type ScopesOf, withClosures } from './closures.ts';

/** These keep the pause below about a second. */
const LIMITS = { functions: 500, values: 100_000, depth: 200 };

/** The globals whose results depend only on their arguments, the version of Node.js, the locale and the time zone. */
const STANDARD =
  `Array ArrayBuffer BigInt Boolean Buffer DataView Date Error Intl JSON Map Math Number Object RangeError Reflect
  RegExp Set String Symbol SyntaxError TextDecoder TextEncoder TypeError Uint8Array URL URLSearchParams atob btoa console decodeURI
  decodeURIComponent encodeURI encodeURIComponent isFinite isNaN parseFloat parseInt structuredClone`.split(
    /\s+/,
  );
/** The classes whose instances show all their state to `contentOf`. */
const TRANSPARENT = [Object, Array, Function, Map, Set, Date, RegExp, Error, String, Number, BigInt];

const NATIVE = /\{\s*\[native code\]\s*\}$/;
const HIDDEN_INPUT =
  /\.\s*#|\bimport\s*[.(]|\b(?:eval|require)\s*\(|\bDate\.now\b|\.(?:now|random|format|formatToParts)\(\)|\bDate\(\)|\bnew Date\b(?!\()|\bMath\.random\b|\[native code\]/;
const NAME = String.raw`[\p{ID_Start}$_][\p{ID_Continue}$]*`;
/** A name and the members that follow it, as in `config.rates?.vat`. The first group is the dot after an expression. */
const PATH = new RegExp(String.raw`([)\]]\??\.)?(${NAME}(?:\??\.${NAME})*)`, 'gu');
/** A quoted word and the key of an object are no variables. */
const LITERAL = /(['"])[a-z]+\1|(?<=[{,] ?)\w+:/g;
/** Bundlers write names in ASCII. */
const ESCAPE = /\\u(?:([\da-f]{4})|\{([\da-f]{1,5})\})/gi;
const ARROW = new RegExp(String.raw`^(?:async\s*)?(?:\(|${NAME}\s*=>)`, 'u');
/** A variable that a function changes, such as a counter or a cache. The first group or the second is its name. */
const CHANGED = new RegExp(
  String.raw`(?<![.\p{ID_Continue}$])(${NAME})(?:\.${NAME}|\[[^\]\n]{0,200}\])*(?:\s*(?:\+\+|--|(?:[-+]|\?\?|\|\|)?=(?![=>]))|\.(?:set|add|push)\()|(?:\+\+|--)(${NAME})`,
  'gu',
);
const RECEIVER = /\b(?:this|super)\b/;

const sourceOf = (value: unknown): string => Function.prototype.toString.call(value);

/** Returns a simpler value that determines the behaviour of an object, or undefined to inspect the object itself. */
export type Substitute = (value: object) => unknown;

/** @throws Error that names the variable which cannot be inspected */
export function fingerprintOf(root: unknown, substitute: Substitute): string {
  return withClosures((scopesOf) => {
    const walk = new Walk(scopesOf, substitute);
    const { locale, timeZone } = new Intl.DateTimeFormat().resolvedOptions();
    walk.visit([process.version, locale, timeZone, root]);
    walk.visitPatches();
    return walk.hash.digest('base64url').slice(0, 16);
  });
}

/** Like `fingerprintOf`, but equal on machines with another version of Node.js, locale or time zone. */
export function portableFingerprintOf(root: unknown): string {
  return withClosures((scopesOf) => {
    const walk = new Walk(scopesOf, () => undefined);
    walk.visit(root);
    return walk.hash.digest('base64url').slice(0, 16);
  });
}

/**
 * Digests what is readable of a function that has no `portableFingerprintOf`: its text, and that of the functions and
 * the plain data that its variables hold. Equal digests do not prove equal results. Undefined without an inspector.
 */
export function partialFingerprintOf(root: unknown): string | undefined {
  const hash = createHash('sha256');
  const add = (path: string, text: string) => hash.update(JSON.stringify([path, text]));
  const seen = new Set<unknown>();
  // Breadth first, so that the limit drops what is farthest from the root. An absent value, an empty container and an
  // instance of a class add nothing, because the first use of a cache turns one into another.
  const pending: [path: string, value: unknown, isVariable: boolean][] = [['', root, true]];
  const visitAll = (scopesOf: ScopesOf): void => {
    let functions = 0;
    for (const [path, value, isVariable] of pending) {
      if (value === undefined || value === null || seen.has(value)) continue;
      if (typeof value === 'function') {
        add(path, sourceOf(value));
        // A member is often the function of a library, whose variables have caches and counters.
        if (!isVariable || NATIVE.test(sourceOf(value)) || ++functions > LIMITS.functions) continue;
        seen.add(value);
        const changed = new Set(
          Array.from(sourceOf(value).matchAll(CHANGED), ([, before, after]) => before ?? after),
        );
        for (const [used, start, members] of variablesOf(value, scopesOf)) {
          const [name = ''] = used.split(/[?.]/);
          // The globals differ between the versions of Node.js.
          if (changed.has(name) || (start !== process && start === Reflect.get(globalThis, name))) continue;
          pending.push([
            used,
            plainMemberOf(start, members),
            members.length === 0 || typeof start === 'function',
          ]);
        }
      } else if (typeof value === 'object') {
        seen.add(value);
        for (const [key, item] of plainEntriesOf(value).slice(0, Math.max(0, LIMITS.values - pending.length)))
          pending.push([key, item, false]);
      } else add(path, `${typeof value} ${String(value)}`);
    }
  };
  try {
    withClosures(visitAll);
  } catch {
    return undefined;
  }
  return hash.digest('base64url').slice(0, 16);
}

/** Follows a path without entering the instance of a class, other than `process.env`. */
function plainMemberOf(start: unknown, members: readonly string[]): unknown {
  if (start === process) return members[0] === 'env' ? process.env[members[1] ?? ''] : undefined;
  let value = start;
  for (const name of members) {
    if (typeof value !== 'object' || value === null || !isPlain(value) || !Object.hasOwn(value, name)) break;
    const member: unknown = Reflect.get(value, name);
    if (typeof member === 'function' && RECEIVER.test(sourceOf(member))) break;
    value = member;
  }
  return value;
}

const isPlain = (value: object): boolean =>
  !types.isProxy(value) && [Object.prototype, Array.prototype, null].includes(Object.getPrototypeOf(value));

function plainEntriesOf(value: object): [string, unknown][] {
  if (types.isMap(value) || types.isSet(value))
    return Array.from(value.entries(), ([key, item]) => [typeof key === 'object' ? '' : String(key), item]);
  if (!isPlain(value) || types.isModuleNamespaceObject(value)) return [['', contentOf(value)]];
  // Unlike `length`, the enumerable properties of an array are absent while it is empty.
  return Object.keys(value).map((key) => [key, Object.getOwnPropertyDescriptor(value, key)?.value]);
}

/** Yields each path in the text of a function that starts with a variable, the value of that, and the further names. */
function* variablesOf(closure: object, scopesOf: ScopesOf): Generator<[string, unknown, string[]]> {
  const scopes = scopesOf(closure);
  const code = sourceOf(closure)
    .replace(LITERAL, ' ')
    .replace(ESCAPE, (_, unit, point) => String.fromCodePoint(Number.parseInt(unit ?? point, 16)));
  const paths = [...code.matchAll(PATH)].flatMap(([, dot, path]) => (dot ? [] : path));
  for (const path of new Set(paths)) {
    const [name = '', ...members] = path.split(/\??\./);
    const scope = scopes.find((variables) => Object.hasOwn(variables, name));
    if (scope) yield [path, Reflect.get(scope, name), members];
  }
}

function contentOf(value: object): unknown {
  if (types.isMap(value) || types.isSet(value)) return [...value];
  if (types.isRegExp(value)) return [value.source, value.flags];
  return types.isDate(value) || types.isBoxedPrimitive(value) ? value.valueOf() : undefined;
}

class Walk {
  readonly hash = createHash('sha256');
  readonly #scopesOf: ScopesOf;
  readonly #substitute: Substitute;
  /** The objects that need no visit, each with a name. */
  readonly #seen = new Map<unknown, string>();
  readonly #variables: string[] = [];
  readonly #left = { ...LIMITS };

  constructor(scopesOf: ScopesOf, substitute: Substitute) {
    this.#scopesOf = scopesOf;
    this.#substitute = substitute;
    for (const name of STANDARD) this.#seen.set(Reflect.get(globalThis, name), name);
    for (const { name, prototype } of TRANSPARENT) this.#seen.set(prototype, `${name}.prototype`);
    // tsx names functions through a helper that holds this in a variable.
    this.#seen.set(Object.defineProperty, 'Object.defineProperty');
  }

  visit(value: unknown): void {
    if (--this.#left.values < 0 || this.#left.depth < 0) this.#giveUp('too much data');
    if (value === null || (typeof value !== 'object' && typeof value !== 'function')) {
      this.#add(typeof value, Object.is(value, -0) ? '-0' : String(value));
      return;
    }
    const name = this.#seen.get(value);
    this.#add('reference', name ?? 'new');
    if (name) return;
    this.#seen.set(value, `${this.#seen.size}`);
    if (types.isProxy(value) || value === globalThis || value === process)
      this.#giveUp('an object with hidden state');
    const simpler = this.#substitute(value);
    this.#left.depth--;
    if (simpler === undefined) this.#visitObject(value);
    else this.visit(simpler);
    this.#left.depth++;
  }

  /** Visits the methods that the program has added to standard classes, such as `BigInt.prototype.toJSON`. */
  visitPatches(): void {
    // Node.js itself implements methods of Error and Buffer in JavaScript.
    const classes = TRANSPARENT.filter((each) => each !== Error);
    this.visit(sourceOf(Buffer.prototype.toJSON));
    for (const owner of [Math, JSON, ...classes, ...classes.map(({ prototype }) => prototype)])
      for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner)))
        if (typeof value === 'function' && !NATIVE.test(sourceOf(value))) this.visit([name, value]);
  }

  #visitObject(value: object): void {
    if (ArrayBuffer.isView(value)) {
      this.#add(value.constructor.name, `${value.byteLength}`);
      this.hash.update(value as Uint8Array);
      return;
    }
    if (typeof value === 'function') this.#visitFunction(value);
    const size =
      types.isMap(value) || types.isSet(value) ? 8 * value.size : Array.isArray(value) ? value.length : 0;
    if (size > this.#left.values) this.#giveUp('too much data');
    // An object with further internal slots has native methods, which end the walk.
    this.visit(Object.getPrototypeOf(value));
    this.visit(contentOf(value));
    const keys = Reflect.ownKeys(value);
    this.visit(keys.length);
    for (const key of keys) {
      const property = Object.getOwnPropertyDescriptor(value, key) as PropertyDescriptor;
      this.#add(`${property.enumerable} ${'value' in property}`, String(key));
      this.visit('value' in property ? property.value : [property.get, property.set]);
    }
  }

  #visitFunction(closure: object): void {
    if (--this.#left.functions < 0) this.#giveUp('too many functions');
    const source = sourceOf(closure);
    const hidden =
      HIDDEN_INPUT.exec(source)?.[0] ?? (ARROW.test(source) ? RECEIVER.exec(source)?.[0] : undefined);
    if (hidden) this.#giveUp(hidden.endsWith('#') ? 'a private field' : `"${hidden}"`);
    this.#add('function', source);
    for (const [path, start, members] of variablesOf(closure, this.#scopesOf)) {
      this.#variables.push(path);
      this.#add('variable', path);
      this.visit(memberOf(start, members));
      this.#variables.pop();
    }
  }

  #add(kind: string, text: string): void {
    this.hash.update(`${kind} ${text.length} ${text}`, 'utf16le');
  }

  #giveUp(what: string): never {
    const path = this.#variables.slice(0, 3).join(', then ');
    throw new Error(`a function uses ${what}${path && ` through ${path}`}`);
  }
}

/** Follows a path, so that `process.env.RATE` does not stand for the whole process. A method stands for its object. */
function memberOf(start: unknown, members: readonly string[]): unknown {
  let value = start;
  for (const name of members) {
    if (typeof value !== 'object' || value === null) break;
    const member: unknown = Reflect.get(value, name);
    if (typeof member === 'function' && [NATIVE, RECEIVER].some((pattern) => pattern.test(sourceOf(member))))
      break;
    value = member;
  }
  return value;
}
