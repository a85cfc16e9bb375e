/**
 * The security layer authenticates and authorizes callers. It does no I/O, and may import only `cluster/metadata/`,
 * `protocol/` and `platform/`.
 */

/** What a caller authenticated with. Its sessions end with it. */
interface Credential {
  /** Such as `password`, `token` or `certificate`. */
  readonly kind: string;
  /** For a password, Kafka's number of its SCRAM mechanism, and its `passwordId`. */
  readonly password?: { readonly mechanism: number; readonly id: number };
  /** The wall-clock time at which it was issued. If set, ending the principal's sessions later also revokes it. */
  readonly issuedAtMs?: number;
  /** The SCRAM user name of a console session. `password` is then the one with which its user logged in. */
  readonly consoleSession?: string;
}

/**
 * The identity of a caller, written as `User:alice` in Kafka. The name of a token issuer is part of the type, as in
 * `User@staff:alice`. No caller chooses its type, so no name can reach into another namespace.
 */
export interface Principal {
  readonly type: string;
  readonly name: string;
  /** The claims of the caller's token, for ACLs with key patterns. They must not be logged. */
  readonly claims?: ReadonlyMap<string, unknown>;
  /** The groups of the caller's token, such as `Group@staff:support`. Evaluate them with `groupsByEffect`. */
  readonly groups?: readonly string[];
  /** True if the issuer is limited to end users, to whom only grants with a key pattern apply. */
  readonly isEndUser?: true;
  /** True if a minority of other nodes would reject the caller's token, or limit it to an end user. */
  readonly isDisputed?: true;
  readonly credential?: Credential;
}

/** The principal type of users, including anonymous clients. */
export const USER = 'User';
export const GROUP = 'Group';
/** The name that `security.oauthBearer` has as an issuer in the edition. */
export const DEFAULT_ISSUER = 'oauth';
/** The principal type of nodes, and of any caller that knows the cluster secret. It has full access. */
export const NODE = 'Node';
/**
 * The SASL mechanism between nodes: SCRAM-SHA-256 with the client id as username and the cluster secret as
 * password.
 */
export const CLUSTER_SECRET = 'ODRADEK-CLUSTER-SECRET';

/** The principal of an unauthenticated connection. */
export const ANONYMOUS: Principal = { type: USER, name: 'ANONYMOUS' };

export const principalText = ({ type, name }: Principal): string => `${type}:${name}`;

/** Returns the type of the users or groups of an issuer. */
export const typeAt = (type: string, issuer: string | undefined): string =>
  issuer === undefined ? type : `${type}@${issuer}`;

/**
 * Marks a group to which only DENY entries apply, as in `!Group@staff:contractors`. The mark is part of the name so
 * that sessions and group members keep their stored format: a node of release 1.0.0 keeps such a group, and matches
 * none of the real group's ACLs.
 */
const DENY_ONLY = '!';

export const denyOnlyGroup = (group: string): string => DENY_ONLY + group;

/** Returns the groups that can grant access, and those to which only DENY entries apply, without their mark. */
export const groupsByEffect = ({ groups = [] }: Principal): { granting: string[]; denyOnly: string[] } => ({
  granting: groups.filter((group) => !group.startsWith(DENY_ONLY)),
  denyOnly: groups
    .filter((group) => group.startsWith(DENY_ONLY))
    .map((group) => group.slice(DENY_ONLY.length)),
});

/** Returns the wildcards that cover a principal. The last one is `User:*`. */
export const wildcardsOf = ({ type }: Principal): string[] =>
  type === USER ? ['User:*'] : [`${type}:*`, 'User:*'];

/** Returns the principals whose sessions include those of this one. Adopting the edition must not revive a token. */
export const sessionNamesOf = (principal: Principal): string[] => [
  principalText(principal),
  ...wildcardsOf(principal),
  ...(principal.type === typeAt(USER, DEFAULT_ISSUER) ? [`${USER}:${principal.name}`] : []),
];

/** Whether the key patterns of `User:*` apply. Two issuers can give the same `sub` to different people. */
export const sharesKeysOfUsers = ({ type }: Principal): boolean =>
  type === USER || type === typeAt(USER, DEFAULT_ISSUER);

/** Returns the user name under which quotas apply: `alice`, or `User@staff:alice`, which no plain user can have. */
export const quotaUserOf = (principal: Principal): string =>
  principal.type.includes('@') || /^(User:)*User@[^:]+:/.test(principal.name)
    ? principalText(principal)
    : principal.name;

/** For a result of `quotaUserOf`, returns the name that a user of `security.oauthBearer` had without the edition. */
export function formerQuotaUserOf(user: string): string | undefined {
  const prefix = `${typeAt(USER, DEFAULT_ISSUER)}:`;
  return user.startsWith(prefix) ? quotaUserOf({ type: USER, name: user.slice(prefix.length) }) : undefined;
}

/** Returns a text from which `parsePrincipal` restores all that ACLs without key patterns depend on. */
export function storedPrincipal(principal: Principal): string {
  const { type, name, groups, isEndUser } = principal;
  return groups?.length || isEndUser
    ? JSON.stringify({ type, name, groups, isEndUser })
    : principalText(principal);
}

/** Parses the result of `principalText` or `storedPrincipal`. */
export function parsePrincipal(text: string): Principal {
  if (text.startsWith('{')) return JSON.parse(text);
  const [type = '', name = ''] = text.split(/:(.*)/s);
  return { type, name };
}
