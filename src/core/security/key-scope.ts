/** Resolves the key patterns of ACLs to the record keys that one principal may read or write. */

import { type KeyPattern, literalOf, sharedClaimCount } from '../cluster/metadata/key-pattern.ts';
import { FEATURE_LEVEL } from '../protocol/feature-levels.ts';
import { claimOf } from './claims.ts';
import type { Principal } from './principal.ts';

/** The allowed keys, as exact keys and key prefixes. Records without a key are never in a scope. */
export interface KeyScope {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
  /** True if a pattern yields no key only because a list claim is empty. A refreshed token may fill it. */
  readonly hasEmptyList?: true;
  /** Why patterns grant less than they seem to. */
  readonly problems?: readonly ScopeProblem[];
}

export interface ScopeProblem {
  readonly reason: 'missing' | 'type' | 'separator' | 'reserved' | 'limit' | 'feature_level';
  /** It names the pattern and the claim, but never a claim's value. */
  readonly message: string;
}

export interface ScopeRules {
  /** Whether lists and nested claims count, which nodes of an earlier release would ignore. */
  readonly hasStructuredClaims: boolean;
  readonly keysPerPatternMax: number;
}

export const NO_KEYS: KeyScope = { keys: [], prefixes: [] };

export const hasKeys = ({ keys, prefixes }: KeyScope): boolean => keys.length + prefixes.length > 0;

/** Returns the text to append to the message of a denial. */
export const scopeAdvice = (scope: KeyScope | undefined): string =>
  scope?.problems?.map(({ message }) => `; ${message}`).join('') ?? '';

/** All lone surrogates have the same UTF-8 encoding, so claims that differ in them would share their keys. */
const LONE_SURROGATE = /\p{Surrogate}/u;

type Report = (reason: ScopeProblem['reason'], text: string) => void;

/**
 * Fills a principal's claims into the `granted` patterns, once for each element of a list. A value grants nothing if it
 * contains a separator that follows its claim in any of the `related` patterns: a user named `alice/x` would
 * otherwise get keys of `alice`. Nor may a value spell the fixed text of another pattern, as a user named `public`
 * would for `public/...`.
 */
export function scopeOf(
  principal: Principal,
  granted: readonly KeyPattern[],
  related: readonly KeyPattern[],
  rules: ScopeRules,
): KeyScope {
  const [keys, prefixes] = [new Set<string>(), new Set<string>()];
  const problems = new Map<string, ScopeProblem>();
  let hasEmptyList = false;
  for (const pattern of granted) {
    let isFaultless = true;
    const report: Report = (reason, text) => {
      const message = `key pattern ${pattern.text}: ${text}`;
      isFaultless = false;
      problems.set(message, { reason, message });
    };
    const names = [...new Set(pattern.claims.map(({ name }) => name))];
    const values = names.map((name) => usableValues(principal, name, related, rules, report));
    const count = values.reduce((product, { length }) => product * length, 1);
    hasEmptyList ||= count === 0 && isFaultless;
    // Taking only some would make access depend on the order in the token.
    if (count > rules.keysPerPatternMax) {
      report(
        'limit',
        `it has ${count} values, more than limits.endUserKeysPerPatternMax (${rules.keysPerPatternMax})`,
      );
      continue;
    }
    for (let number = 0; number < count; number++) {
      const chosen = combination(names, values, number);
      const text = filled(pattern, chosen, pattern.claims.length) + literalOf(pattern, pattern.claims.length);
      const owner = related.find((other) => isReservedBy(other, pattern, chosen, text));
      if (owner) report('reserved', `a value would reach the keys of ${owner.text}`);
      else if (!LONE_SURROGATE.test(text)) (pattern.isPrefix ? prefixes : keys).add(text);
    }
  }
  return {
    keys: [...keys],
    prefixes: [...prefixes],
    ...(hasEmptyList && { hasEmptyList }),
    ...(problems.size > 0 && { problems: [...problems.values()] }),
  };
}

function usableValues(
  principal: Principal,
  name: string,
  related: readonly KeyPattern[],
  rules: ScopeRules,
  report: Report,
): readonly string[] {
  const none = (...problem: Parameters<Report>) => {
    report(...problem);
    return [];
  };
  const claim = claimOf(principal, name);
  if (!claim) return none('missing', `the caller has no claim ${name}`);
  if (claim.isStructured && !rules.hasStructuredClaims)
    return none(
      'feature_level',
      `lists and nested claims require feature level ${FEATURE_LEVEL.structuredClaims}`,
    );
  if (claim.hasOtherType) report('type', `the claim ${name} must be a string, an integer or a list of them`);
  if (claim.values.includes('')) report('missing', `a value of the claim ${name} is empty`);
  const separators = related.flatMap(({ claims }) =>
    claims.filter((each) => each.name === name && each.after !== '').map(({ after }) => after.charAt(0)),
  );
  return claim.values.filter((value) => {
    const separator = separators.find((each) => value.includes(each));
    if (separator)
      report(
        'separator',
        `a value of the claim ${name} contains "${separator}"; use another separator after it`,
      );
    return value !== '' && !separator;
  });
}

/** Returns one of the ways to choose a value for each name. */
function combination(
  names: readonly string[],
  values: readonly (readonly string[])[],
  number: number,
): Map<string, string> {
  const chosen = new Map<string, string>();
  let rest = number;
  for (const [at, choices] of values.entries()) {
    chosen.set(names[at] as string, choices[rest % choices.length] as string);
    rest = Math.floor(rest / choices.length);
  }
  return chosen;
}

/** Returns the text of a pattern up to the end of its first `count` claims. */
const filled = (pattern: KeyPattern, chosen: ReadonlyMap<string, string>, count: number): string =>
  pattern.claims
    .slice(0, count)
    .map(({ name }, at) => literalOf(pattern, at) + chosen.get(name))
    .join('');

/** Returns whether `text` can match a key of another pattern that has fixed text where `own` has a claim. */
function isReservedBy(
  other: KeyPattern,
  own: KeyPattern,
  chosen: ReadonlyMap<string, string>,
  text: string,
): boolean {
  const shared = sharedClaimCount(own, other);
  if (shared === own.claims.length || literalOf(other, shared).length <= literalOf(own, shared).length)
    return false;
  const fixed = filled(own, chosen, shared) + literalOf(other, shared);
  if (own.isPrefix && fixed.startsWith(text)) return true;
  return other.isPrefix || other.claims.length > shared ? text.startsWith(fixed) : text === fixed;
}

type KeyMatcher = (key: Uint8Array | null) => boolean;

const matchers = new WeakMap<KeyScope, KeyMatcher>();

/** Returns a predicate for the record keys in a scope. Keys are compared as UTF-8 bytes. */
export function keyMatcher(scope: KeyScope): KeyMatcher {
  const known = matchers.get(scope);
  if (known) return known;
  const encoder = new TextEncoder();
  const keys = scope.keys.map((key) => encoder.encode(key));
  const prefixes = scope.prefixes.map((prefix) => encoder.encode(prefix));
  const matcher: KeyMatcher = (key) =>
    key !== null &&
    (keys.some((each) => each.length === key.length && startsWith(key, each)) ||
      prefixes.some((each) => startsWith(key, each)));
  matchers.set(scope, matcher);
  return matcher;
}

/** Compares from the end, where the prefixes of one pattern differ. */
function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  let at = prefix.length - 1;
  while (at >= 0 && key[at] === prefix[at]) at--;
  return at < 0;
}
