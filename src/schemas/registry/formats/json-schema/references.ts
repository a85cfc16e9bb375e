/**
 * Resolves a `$ref` by URI, anchor or JSON pointer, within the schema and its registered references. Nothing
 * is fetched from the network.
 */

import type { ReferencedText } from '../format.ts';
import { isArray, isObject, type Json, type JsonObject, readJson } from '../json.ts';
import { spend, spendOnName } from '../work-budget.ts';

/** The base URI of a schema without `$id`. */
const DEFAULT_BASE_URI = 'schema://registry/';

export const REFERENCE_KEYWORDS: readonly string[] = ['$ref', '$dynamicRef', '$recursiveRef'];

export class References {
  /** The schemas that a `$ref` can point to, keyed by URI, including the anchor if there is one. */
  readonly #targets = new Map<string, Json>();
  /** The base URI of each object that has a reference. */
  readonly #bases = new Map<JsonObject, string>();

  constructor(root: Json, references: readonly ReferencedText[]) {
    const home = this.#add(root, DEFAULT_BASE_URI);
    for (const { name, schema } of references) {
      const json = readJson(schema);
      for (const base of new Set([DEFAULT_BASE_URI, home])) {
        const address = resolve(name, base);
        if (address !== undefined) this.#add(json, address);
      }
    }
  }

  find(reference: string, from: JsonObject): Json | undefined {
    const address = resolve(reference, this.#bases.get(from) ?? DEFAULT_BASE_URI);
    if (address === undefined) return undefined;
    // A reference to a meta-schema is treated as allowing any value.
    if (/^https?:\/\/json-schema\.org\/draft/.test(address)) return true;
    const [document = '', fragment = ''] = address.split('#');
    if (!fragment.startsWith('/')) return this.#targets.get(fragment === '' ? document : address);
    let found = this.#targets.get(document);
    for (const step of decode(fragment).slice(1).split('/')) {
      found = child(found, step.replaceAll('~1', '/').replaceAll('~0', '~'));
    }
    return found;
  }

  /** Indexes a schema and returns its base URI: its `$id` if it has one, otherwise `address`. */
  #add(json: Json, address: string): string {
    this.#targets.set(address, json);
    const legacy = isObject(json) && /draft-04/.test(String(json.get('$schema') ?? ''));
    return this.#index(json, address, legacy ? 'id' : '$id');
  }

  #index(json: Json, outer: string, idKeyword: string): string {
    if (isArray(json)) for (const item of json) this.#index(item, outer, idKeyword);
    if (!isObject(json) || json.size === 0) return outer;
    const id = json.get(idKeyword);
    const address = typeof id === 'string' ? resolve(id, outer) : undefined;
    if (address !== undefined) this.#targets.set(address, json);
    const base = address?.split('#')[0] ?? outer;
    for (const keyword of ['$anchor', '$dynamicAnchor']) {
      const anchor = json.get(keyword);
      if (typeof anchor === 'string') this.#targets.set(spendOnName(`${base}#${anchor}`), json);
    }
    if (REFERENCE_KEYWORDS.some((keyword) => json.has(keyword))) this.#bases.set(json, base);
    for (const value of json.values()) this.#index(value, base, idKeyword);
    return base;
  }
}

function resolve(reference: string, base: string): string | undefined {
  spend(10 + (reference.length + base.length) / 2);
  return URL.canParse(reference, base) ? new URL(reference, base).href.replace(/#$/, '') : undefined;
}

function decode(fragment: string): string {
  try {
    return decodeURIComponent(fragment);
  } catch {
    return fragment;
  }
}

function child(json: Json | undefined, step: string): Json | undefined {
  if (isArray(json)) return json[Number(step)];
  if (!isObject(json)) return undefined;
  // Like Confluent's registry, fall back from `$defs` to its older name, `definitions`.
  return json.get(step) ?? (step === '$defs' ? json.get('definitions') : undefined);
}
