/**
 * The security layer authenticates and authorizes callers. It does no I/O, and may import only `cluster/metadata/`,
 * `protocol/` and `platform/`.
 */

/** The identity of a caller, written as `User:alice` in Kafka. */
export interface Principal {
  readonly type: string;
  readonly name: string;
  /** The claims of the caller's token, for ACLs with key patterns. They must not be logged. */
  readonly claims?: ReadonlyMap<string, unknown>;
}

/** The principal type of users, including anonymous clients. */
export const USER = 'User';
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
