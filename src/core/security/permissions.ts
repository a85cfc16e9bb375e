/** Evaluates ACLs with the semantics of Kafka's StandardAuthorizer. */

import type { AclImage } from '../cluster/metadata/acls.ts';
import { type KeyPattern, parseKeyPattern } from '../cluster/metadata/key-pattern.ts';
import { canonicalAddress } from '../platform/text/address.ts';
import { PrefixTree } from '../platform/text/prefix-tree.ts';
import {
  OPERATION,
  type Operation,
  PATTERN,
  PERMISSION,
  RESOURCE,
  type Resource,
  WILDCARD,
} from '../protocol/access/access.ts';
import { hasKeys, type KeyScope, NO_KEYS, type ScopeProblem, type ScopeRules, scopeOf } from './key-scope.ts';
import {
  DEFAULT_ISSUER,
  groupsByEffect,
  type Principal,
  principalText,
  sharesKeysOfUsers,
  typeAt,
  USER,
  wildcardsOf,
} from './principal.ts';
import { escapedTwice, fromJavaSpelling } from './subject-names.ts';

/** The principal and host of a request, which ACLs are matched against. */
export interface Sender {
  readonly principal: Principal;
  /** The IP address, normalized by `canonicalAddress`. */
  readonly host: string;
}

export interface PermissionOptions {
  readonly superUsers: readonly string[];
  /** Whether access is allowed to a resource that no ACL matches. */
  readonly allowEveryoneIfNoAclFound: boolean;
  readonly hasEndUserIssuer?: boolean;
}

export interface KeyPatternOptions extends ScopeRules {
  /** Called once per authentication for each problem of the patterns that a topic has. */
  onProblem?(principal: Principal, topic: string, problem: ScopeProblem): void;
}

export const KEYS_PER_PATTERN_MAX = 256;

/** A sender's last grantees are `EVERYBODY` at its host and at any host. */
const GRANTEES_OF_EVERYBODY = 2;

/**
 * A character that occurs in no ACL's resource name. It is used to build sample names that only wildcard or
 * prefixed ACLs can match.
 */
const UNUSED_CHARACTER = '\u0000';

/** For each operation, the operations whose ALLOW entries imply it. DENY entries imply nothing. */
const IMPLIED_BY: { readonly [operation in Operation]?: readonly Operation[] } = {
  describe: ['read', 'write', 'delete', 'alter'],
  describeConfigs: ['alterConfigs'],
};

/** Bit masks of the allowed and denied operations. */
interface Grant {
  allowed: number;
  denied: number;
  /** The operations that are allowed only for some record keys. */
  readonly byKey: KeyGrant[];
}

interface KeyGrant {
  /** Unique among the ACLs of one resource type. */
  readonly id: number;
  readonly allowed: number;
  readonly pattern: KeyPattern;
}

/** The grants of one resource pattern, keyed by `granteeOf(principal, host)`. */
type Grants = Map<string, Grant>;

const granteeOf = (principal: string, host: string): string => `${host.length} ${host}${principal}`;

/** An index of the ACLs of one resource type. A check costs the same with 10 ACLs as with 100,000. */
class Entries {
  readonly #literal = new Map<string, Grants>();
  readonly #prefixed = new PrefixTree<Grants>();
  /**
   * For each grantee (principal and host), one resource name that matches each of its ALLOW patterns.
   * `mayOnAny` tests these names to find a permission that no DENY entry overrides.
   */
  readonly allowedTo = new Map<string, { readonly name: string; readonly grant: Grant }[]>();

  constructor(acls: readonly AclImage[]) {
    const prefixed = new Map<string, Grants>();
    let id = 0;
    for (const {
      patternType,
      resourceName,
      principal,
      host,
      operation,
      permissionType,
      keyPattern,
    } of acls) {
      const isPrefix = patternType === PATTERN.prefixed;
      const grants = obtain(isPrefix ? prefixed : this.#literal, resourceName, (): Grants => new Map());
      const grantee = granteeOf(fromJavaSpelling(principal), canonicalAddress(host));
      const grant = obtain(grants, grantee, (): Grant => ({ allowed: 0, denied: 0, byKey: [] }));
      if (permissionType === PERMISSION.deny) grant.denied |= 1 << operation;
      else {
        const name = isPrefix ? resourceName + UNUSED_CHARACTER : resourceName;
        if (grant.allowed === 0 && grant.byKey.length === 0)
          obtain(this.allowedTo, grantee, () => []).push({ name, grant });
        if (keyPattern)
          grant.byKey.push({ id: id++, allowed: 1 << operation, pattern: parseKeyPattern(keyPattern) });
        else grant.allowed |= 1 << operation;
      }
    }
    for (const [prefix, grants] of prefixed) this.#prefixed.update(prefix, () => grants);
  }

  /** Returns the grants of all literal, wildcard and prefixed ACL patterns that match a resource name. */
  covering(name: string): Grants[] {
    const literal = [this.#literal.get(WILDCARD), this.#literal.get(name)];
    const prefixed: Grants[] = [];
    this.#prefixed.match(name, (grants) => prefixed.push(grants));
    return [...literal.filter((grants) => grants !== undefined), ...prefixed.reverse()];
  }
}

function obtain<Key, Value>(map: Map<Key, Value>, key: Key, create: () => Value): Value {
  const value = map.get(key) ?? create();
  map.set(key, value);
  return value;
}

/** Whether a caller is a super user, and the principal and host combinations under which ACLs can match it. */
interface Identities {
  readonly isSuperUser: boolean;
  readonly grantees: readonly string[];
  /** The grantees to which only DENY entries apply. */
  readonly denyOnlyGrantees: readonly string[];
}

/** Returns the read access that all users of the sender's issuer have. It depends on nothing that a token says. */
function publicAccess({ principal, host }: Sender, covering: readonly Grants[]): number {
  let allowed = 0;
  for (const grants of covering)
    for (const each of [host, WILDCARD])
      allowed |= grants.get(granteeOf(`${principal.type}:${WILDCARD}`, each))?.allowed ?? 0;
  return allowed & (1 << OPERATION.read);
}

export class Permissions {
  readonly #options: PermissionOptions;
  readonly #superUsers: ReadonlySet<string>;
  readonly #acls = new Map<number, AclImage[]>();
  /** The ACL index of each resource type, built on first use. */
  readonly #entries = new Map<Resource, Entries>();
  /** The grantees of the ALLOW entries without a key pattern. Undefined if no entry has a key pattern. */
  readonly #services: ReadonlySet<string> | undefined;
  /** The identities of each authentication. One request checks many resources, and a token may have many groups. */
  readonly #identities = new WeakMap<Principal, Identities & Pick<Sender, 'host'>>();

  readonly #keyPatterns: KeyPatternOptions;
  /** The scopes of each authentication, by the patterns that they come from. A list can make them costly. */
  readonly #scopes = new WeakMap<Principal, Map<string, KeyScope>>();

  constructor(
    acls: Iterable<AclImage>,
    options: PermissionOptions,
    keyPatterns: KeyPatternOptions = { hasStructuredClaims: true, keysPerPatternMax: KEYS_PER_PATTERN_MAX },
  ) {
    this.#keyPatterns = keyPatterns;
    this.#options = options;
    this.#superUsers = new Set(options.superUsers.map(fromJavaSpelling));
    for (const acl of acls) obtain(this.#acls, acl.resourceType, () => []).push(acl);
    const allowing = [...this.#acls.values()].flat().filter((acl) => acl.permissionType !== PERMISSION.deny);
    if (allowing.some((acl) => acl.keyPattern) && !options.allowEveryoneIfNoAclFound)
      this.#services = new Set(
        allowing
          .filter((acl) => !acl.keyPattern)
          .map(({ principal, host }) => granteeOf(fromJavaSpelling(principal), canonicalAddress(host))),
      );
  }

  get hasEndUsers(): boolean {
    return this.#services !== undefined || this.#options.hasEndUserIssuer === true;
  }

  /**
   * Returns whether all access that the sender has, if any, comes from the cluster's ACLs with key patterns. What
   * `User:*` may do does not count for the holder of a token, or one public topic would make every stranger a service.
   */
  isEndUser(sender: Sender): boolean {
    if (sender.principal.isEndUser) return true;
    const services = this.#services;
    if (services === undefined) return false;
    const { isSuperUser, grantees } = this.#identitiesOf(sender);
    const own = sender.principal.claims ? grantees.slice(0, -GRANTEES_OF_EVERYBODY) : grantees;
    return !isSuperUser && !own.some((grantee) => services.has(grantee));
  }

  isSuperUser(sender: Sender): boolean {
    return this.#identitiesOf(sender).isSuperUser;
  }

  /** Returns whether the operation is authorized. With `orByKey`, a permission for some record keys is enough. */
  may(sender: Sender, operation: Operation, resource: Resource, name: string, orByKey = false): boolean {
    const scope = this.keyScope(sender, operation, resource, name);
    if (scope === undefined) return true;
    return (orByKey || operation === 'describe') && (hasKeys(scope) || scope.hasEmptyList === true);
  }

  /**
   * Returns the record keys for which the operation is authorized, or undefined if it is authorized without
   * restriction. DENY takes precedence over ALLOW.
   */
  keyScope(sender: Sender, operation: Operation, resource: Resource, name: string): KeyScope | undefined {
    const { isSuperUser, grantees, denyOnlyGrantees } = this.#identitiesOf(sender);
    if (isSuperUser) return undefined;
    const { isEndUser = false } = sender.principal;
    const covering = this.#entriesOf(resource).covering(name);
    // `allowEveryoneIfNoAclFound` never grants `clusterAction`, which would let any client act as a node.
    if (covering.length === 0)
      return this.#options.allowEveryoneIfNoAclFound && !isEndUser && operation !== 'clusterAction'
        ? undefined
        : NO_KEYS;
    let [allowed, denied] = [0, 0];
    for (const grants of covering) {
      for (const grantee of denyOnlyGrantees) denied |= grants.get(grantee)?.denied ?? 0;
      for (const grantee of grantees) {
        const grant = grants.get(grantee);
        allowed |= grant?.allowed ?? 0;
        denied |= grant?.denied ?? 0;
      }
    }
    if ((denied & denying(operation)) !== 0) return NO_KEYS;
    const wanted = allowing(operation);
    if (isEndUser) allowed = resource === 'topic' ? publicAccess(sender, covering) : 0;
    if ((allowed & wanted) !== 0) return undefined;
    const keyGrantees = sharesKeysOfUsers(sender.principal)
      ? grantees
      : grantees.slice(0, -GRANTEES_OF_EVERYBODY);
    const byKey = covering.flatMap((grants) =>
      keyGrantees.flatMap((grantee) => grants.get(grantee)?.byKey ?? []),
    );
    if (byKey.length === 0) return NO_KEYS;
    return this.#scopeOf(sender.principal, name, byKey, wanted);
  }

  /** Returns whether a DENY entry applies, so that no ALLOW entry would help. */
  isForbidden(sender: Sender, operation: Operation, resource: Resource, name: string): boolean {
    const { grantees, denyOnlyGrantees } = this.#identitiesOf(sender);
    return this.#entriesOf(resource)
      .covering(name)
      .some((grants) =>
        [...grantees, ...denyOnlyGrantees].some(
          (each) => (grants.get(each)?.denied ?? 0) & denying(operation),
        ),
      );
  }

  #scopeOf(principal: Principal, topic: string, byKey: readonly KeyGrant[], wanted: number): KeyScope {
    const scopes = this.#scopes.get(principal) ?? new Map<string, KeyScope>();
    this.#scopes.set(principal, scopes);
    return obtain(scopes, `${wanted} ${byKey.map(({ id }) => id)}`, () => {
      const granted = byKey.filter((each) => (each.allowed & wanted) !== 0).map(({ pattern }) => pattern);
      const related = byKey.map(({ pattern }) => pattern);
      const scope = scopeOf(principal, granted, related, this.#keyPatterns);
      const reported = [...scopes.values()].flatMap(({ problems = [] }) => problems);
      for (const problem of scope.problems ?? [])
        if (!reported.some(({ message }) => message === problem.message))
          this.#keyPatterns.onProblem?.(principal, topic, problem);
      return scope;
    });
  }

  /**
   * Returns whether the sender is authorized for the operation on at least one possible resource of this
   * type. With `orByKey`, a permission for some record keys is enough.
   */
  mayOnAny(sender: Sender, operation: Operation, resource: Resource, orByKey = true): boolean {
    // First try a name that only wildcard ACLs match. If that is denied, access can come only from one of the
    // sender's more specific ALLOW entries, so try a sample name for each of them.
    if (this.may(sender, operation, resource, UNUSED_CHARACTER)) return true;
    const { allowedTo } = this.#entriesOf(resource);
    const wanted = allowing(operation);
    return this.#identitiesOf(sender).grantees.some((grantee) =>
      allowedTo
        .get(grantee)
        ?.some(
          ({ name, grant }) =>
            ((grant.allowed & wanted) !== 0 || grant.byKey.length > 0) &&
            this.may(sender, operation, resource, name, orByKey),
        ),
    );
  }

  #entriesOf(resource: Resource): Entries {
    return obtain(this.#entries, resource, () => new Entries(this.#acls.get(RESOURCE[resource]) ?? []));
  }

  #identitiesOf({ principal, host }: Sender): Identities {
    const known = this.#identities.get(principal);
    if (known?.host === host) return known;
    const text = principalText(principal);
    const spellings =
      principal.type === USER && text.includes('=')
        ? [...new Set([text, escapedTwice(text)].map(fromJavaSpelling))]
        : [text];
    const { granting, denyOnly } = groupsByEffect(principal);
    // Without the edition, a user of `security.oauthBearer` is `User:NAME`. Adopting it must not lift a DENY entry.
    if (principal.type === typeAt(USER, DEFAULT_ISSUER))
      denyOnly.push(fromJavaSpelling(`${USER}:${principal.name}`));
    const names = [...spellings, ...granting];
    const granteesOf = (name: string) => [granteeOf(name, host), granteeOf(name, WILDCARD)];
    const identities = {
      host,
      isSuperUser: !principal.isEndUser && names.some((each) => this.#superUsers.has(each)),
      grantees: [...names, ...wildcardsOf(principal)].flatMap(granteesOf),
      denyOnlyGrantees: denyOnly.flatMap(granteesOf),
    };
    this.#identities.set(principal, identities);
    return identities;
  }
}

const denying = (operation: Operation): number => (1 << OPERATION.all) | (1 << OPERATION[operation]);

const allowing = (operation: Operation): number =>
  (IMPLIED_BY[operation] ?? []).reduce((bits, each) => bits | (1 << OPERATION[each]), denying(operation));
