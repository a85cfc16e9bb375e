/** Reads the claims of a token that key patterns name. */

import { EDITABLE_CLAIM } from '../cluster/metadata/key-pattern.ts';
import { ANONYMOUS, type Principal } from './principal.ts';

export interface Claim {
  /** The values that have one exact text form. */
  readonly values: readonly string[];
  /** True if the claim, or an element of it, is neither a string nor an exact integer. */
  readonly hasOtherType: boolean;
  /** True for a list or a nested claim. */
  readonly isStructured: boolean;
}

/** Returns the claims that a connection keeps. Users could make their editable claim as large as a token may be. */
export const claimsOf = (payload: object): ReadonlyMap<string, unknown> =>
  new Map(Object.entries(payload).filter(([name]) => name !== EDITABLE_CLAIM));

/** Returns undefined if the claim is missing or null. Without a token, `sub` is the user's name. */
export function claimOf({ claims, name: user }: Principal, name: string): Claim | undefined {
  const own = name === 'sub' && user !== ANONYMOUS.name ? user : undefined;
  const found = claims ? lookUp((key) => claims.get(key), name) : own;
  if (found === undefined || found === null) return undefined;
  const elements: readonly unknown[] = Array.isArray(found) ? found : [found];
  // JSON parsing may have rounded a larger number.
  const exact = elements.filter((each) => typeof each === 'string' || Number.isSafeInteger(each));
  return {
    values: [...new Set(exact.map(String))],
    hasOtherType: exact.length < elements.length,
    isStructured: Array.isArray(found) || claims?.has(name) === false,
  };
}

/** True if a claim, or an element of it, is a string, a number or a boolean with this text. */
export const hasClaimValue = (claims: ReadonlyMap<string, unknown>, name: string, text: string): boolean =>
  [lookUp((key) => claims.get(key), name)]
    .flat()
    .some((each) => each !== undefined && typeof each !== 'object' && String(each) === text);

/**
 * Follows a path of names that are separated by dots. A name may itself contain dots, as Auth0's URLs and Keycloak's
 * client ids do, so the longest name that exists is taken. A path does not lead through a list: the fields of
 * different elements would combine, such as the id of one team with the role in another.
 */
function lookUp(get: (name: string) => unknown, path: string): unknown {
  for (let end = path.length; end > 0; end = path.lastIndexOf('.', end - 1)) {
    const value = get(path.slice(0, end));
    if (value === undefined) continue;
    if (end === path.length) return value;
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
    const members = value as Readonly<Record<string, unknown>>;
    return lookUp((name) => (Object.hasOwn(members, name) ? members[name] : undefined), path.slice(end + 1));
  }
  return undefined;
}
