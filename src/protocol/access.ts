/**
 * Permissions in Kafka's terms. Each API declares the rights that it takes as rules, which are data: one place
 * checks them all (`broker/access-control.ts`), and the table in docs/security.md is made from them.
 */

import type { Complete } from './schema.ts';

/** Kafka's AclOperation. */
export const OPERATION = {
  any: 1,
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
} as const;

/** An operation that somebody carries out. */
export type Operation = Exclude<keyof typeof OPERATION, 'any' | 'all'>;

/** Kafka's ResourceType, but for delegation tokens and users, which have no permissions here. */
export const RESOURCE = { any: 1, topic: 2, group: 3, cluster: 4, transactionalId: 5 } as const;

export type Resource = Exclude<keyof typeof RESOURCE, 'any'>;

/** Kafka's PatternType. `match` finds, in a filter, every pattern that a name fits. */
export const PATTERN = { any: 1, match: 2, literal: 3, prefixed: 4 } as const;

/** Kafka's AclPermissionType. */
export const PERMISSION = { any: 1, deny: 2, allow: 3 } as const;

/** Stands for every name, host or user in an entry. */
export const WILDCARD = '*';

/** The name of the only resource of the type `cluster`. */
export const CLUSTER_NAME = 'kafka-cluster';

/** A field of a message, or (after a dot) one within it or within the items of its list. */
export type Path<T> = { [K in keyof T & string]: K | `${K}.${Inner<NonNullable<T[K]>>}` }[keyof T & string];
type Inner<T> = T extends Uint8Array
  ? never
  : T extends readonly (infer Item)[]
    ? Inner<Item>
    : T extends object
      ? Path<T>
      : never;

/** A right that an API takes. The caller needs it for the cluster, or for each resource that a message names. */
export interface Rule<Request = never, RequestPath = string, ResponsePath = string> {
  readonly operation: Operation;
  /** `config` stands for the resource whose type each item names itself. */
  readonly on: Resource | 'config';
  /**
   * The field of the request that names the resources. Items of a list that the caller has no right to are
   * refused one by one. A null names nothing.
   */
  readonly named?: RequestPath;
  /**
   * One item without the right refuses the whole request, since the answer has no place for its error. Only such a rule may
   * name a field more than one dot away.
   */
  readonly isWhole?: boolean;
  /** An empty list asks for all there are. */
  readonly isAllIfEmpty?: boolean;
  /** The field of the answer that lists resources: those that the caller has no right to are left out. */
  readonly shown?: ResponsePath;
  /** This right on the cluster does as well. */
  readonly orOnCluster?: Operation;
  /** This right on any topic does as well. */
  readonly orOnAnyTopic?: Operation;
  /** The rule holds only for such requests. */
  when?(request: Request): boolean;
}

/** The rules of an API; each of them must be met. */
export type Access = 'everybody' | readonly Rule[];

/** The same, as a declaration states them: the fields are those of its messages. */
export type AccessTo<Request, Response> =
  | 'everybody'
  | readonly Rule<Complete<Request>, Path<Complete<Request>>, Path<Complete<Response>>>[];

/** For what only nodes say to each other. */
export const NODES_ONLY = [{ operation: 'clusterAction', on: 'cluster' }] as const satisfies Access;
