/** Resolves the key patterns of ACLs to the record keys that one principal may read or write. */

import type { KeyPattern } from '../metadata/key-pattern.ts';
import { ANONYMOUS, type Principal } from './principal.ts';

/** The allowed keys, as exact keys and key prefixes. Records without a key are never in a scope. */
export interface KeyScope {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
}

export const NO_KEYS: KeyScope = { keys: [], prefixes: [] };

export const hasKeys = ({ keys, prefixes }: KeyScope): boolean => keys.length + prefixes.length > 0;

/** All lone surrogates have the same UTF-8 encoding, so claims that differ in them would share their keys. */
const LONE_SURROGATE = /\p{Surrogate}/u;

/**
 * Fills a principal's claims into the `granted` patterns. A claim grants nothing if it contains a separator that
 * follows it in any of the `related` patterns: a user named `alice/x` would otherwise get keys of `alice`.
 * Nor may a claim spell the fixed start of another pattern, as a user named `public` would for `public/...`.
 */
export function scopeOf(
  principal: Principal,
  granted: readonly KeyPattern[],
  related: readonly KeyPattern[],
): KeyScope {
  const ambiguous = new Set<string>();
  for (const { name, after } of related.flatMap(({ claims }) => claims))
    if (after !== '' && claimOf(principal, name).includes(after.charAt(0))) ambiguous.add(name);
  const [keys, prefixes] = [new Set<string>(), new Set<string>()];
  for (const { start, claims, isPrefix } of granted) {
    if (claims.some(({ name }) => ambiguous.has(name) || claimOf(principal, name) === '')) continue;
    const text = start + claims.map(({ name, after }) => claimOf(principal, name) + after).join('');
    const isReserved = (other: KeyPattern) =>
      other.start.length > start.length && overlaps(text, isPrefix, other);
    if (claims.length > 0 && related.some(isReserved)) continue;
    if (!LONE_SURROGATE.test(text)) (isPrefix ? prefixes : keys).add(text);
  }
  return { keys: [...keys], prefixes: [...prefixes] };
}

/** Returns whether a key or prefix can match a key of the pattern, judging by the pattern's fixed start. */
function overlaps(text: string, isPrefix: boolean, pattern: KeyPattern): boolean {
  if (isPrefix && pattern.start.startsWith(text)) return true;
  return pattern.isPrefix || pattern.claims.length > 0
    ? text.startsWith(pattern.start)
    : text === pattern.start;
}

/** Returns a claim, or an empty string if it is missing. Without a token, `sub` is the user's name. */
function claimOf(principal: Principal, name: string): string {
  if (principal.claims) return principal.claims.get(name) ?? '';
  return name === 'sub' && principal.name !== ANONYMOUS.name ? principal.name : '';
}

/** Returns a predicate for the record keys in a scope. Keys are compared as UTF-8 bytes. */
export function keyMatcher(scope: KeyScope): (key: Uint8Array | null) => boolean {
  const encoder = new TextEncoder();
  const keys = scope.keys.map((key) => encoder.encode(key));
  const prefixes = scope.prefixes.map((prefix) => encoder.encode(prefix));
  return (key) =>
    key !== null &&
    (keys.some((each) => each.length === key.length && startsWith(key, each)) ||
      prefixes.some((each) => startsWith(key, each)));
}

const startsWith = (key: Uint8Array, prefix: Uint8Array): boolean =>
  prefix.every((byte, index) => key[index] === byte);
