/**
 * Kafka's ACL model. Each API declares the permissions that it requires as data. The broker enforces these
 * rules in one place, and the table in docs/reference/authorization.md is generated from them.
 */

import type { Complete } from '../schema.ts';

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

/** A concrete operation, excluding the wildcards `any` and `all`. */
export type Operation = Exclude<keyof typeof OPERATION, 'any' | 'all'>;

/** Kafka's ResourceType, without delegation tokens and users, for which ACLs are not supported. */
export const RESOURCE = { any: 1, topic: 2, group: 3, cluster: 4, transactionalId: 5 } as const;

export type Resource = Exclude<keyof typeof RESOURCE, 'any'>;

/** Kafka's PatternType. In a filter, `match` selects every pattern that matches the given name. */
export const PATTERN = { any: 1, match: 2, literal: 3, prefixed: 4 } as const;

/** Kafka's AclPermissionType. */
export const PERMISSION = { any: 1, deny: 2, allow: 3 } as const;

/** Matches any resource name, host or user in an ACL entry. */
export const WILDCARD = '*';

/** The name of the only resource of the type `cluster`. */
export const CLUSTER_NAME = 'kafka-cluster';

/** The prefix of the transactional ids of nodes. No client may `write` such an id, even without ACLs. */
export const NODE_TRANSACTION_PREFIX = '__odradek.';

/**
 * The topics that a config makes the nodes use. Nodes are not subject to ACLs, so the principal that sets the
 * config must have the permissions itself.
 * - `delayTargets`: the topics in `delay.targets` and `job.targets`, to which the nodes write jobs.
 * - `deadLetterTopic`: a share group's `errors.deadletterqueue.topic.name`.
 * - `deadLetterSources`: the topics of a share group whose dead-letter topic is being set.
 */
export type ConfigReference = 'delayTargets' | 'deadLetterTopic' | 'deadLetterSources';

/** A dotted path to a message field. A path through an array refers to that field in every element. */
export type Path<T> = { [K in keyof T & string]: K | `${K}.${Inner<NonNullable<T[K]>>}` }[keyof T & string];
type Inner<T> = T extends Uint8Array
  ? never
  : T extends readonly (infer Item)[]
    ? Inner<Item>
    : T extends object
      ? Path<T>
      : never;

/** A permission that an API requires, either on the cluster or on each resource named in the message. */
export interface Rule<Request = never, RequestPath = string, ResponsePath = string> {
  readonly operation: Operation;
  /** The resource type. `config` means that each item specifies its own type, as in DescribeConfigs. */
  readonly on: Resource | 'config';
  /**
   * The request field that names the resources. Unauthorized list items are rejected individually. A null
   * value names no resource.
   */
  readonly named?: RequestPath;
  /**
   * If true, one unauthorized resource causes the whole request to be rejected. This is for APIs whose
   * response has no per-item error codes. A path with more than one dot is allowed only in such a rule.
   */
  readonly isWhole?: boolean;
  /**
   * If set, the resources are not the items in `named`, but the topics that their `configs` refer to. One
   * unauthorized topic causes the whole request to be rejected.
   */
  readonly inConfigs?: ConfigReference;
  /**
   * If true, the request does not name the resources, such as the topics of a group. The handler checks them with
   * `deferredPermission` before it reveals them.
   */
  readonly isDeferred?: boolean;
  /** Whether an empty list in the request means all resources. */
  readonly isAllIfEmpty?: boolean;
  /** The response field that lists resources. Unauthorized resources are filtered out of it. */
  readonly shown?: ResponsePath;
  /**
   * An alternative permission: the caller is also authorized if it may perform this operation on the cluster.
   */
  readonly orOnCluster?: Operation;
  /**
   * An alternative permission: the caller is also authorized if it may perform this operation on at least one
   * topic.
   */
  readonly orOnAnyTopic?: Operation;
  /**
   * If true, an ACL with a key pattern is enough. A handler that reads or writes records must then restrict them
   * to `AccessControl.keyScope`.
   */
  readonly orByKey?: boolean;
  /** If set, the rule applies only to requests for which this function returns true. */
  when?(request: Request): boolean;
}

/** The authorization rules of an API. A request must satisfy all of them. */
export type Access = 'everybody' | readonly Rule[];

/** `Access` with field paths type-checked against the API's request and response. */
export type AccessTo<Request, Response> =
  'everybody' | readonly Rule<Complete<Request>, Path<Complete<Request>>, Path<Complete<Response>>>[];

/** The access rules of the APIs that change configs. */
export const ALTERING_CONFIGS = [
  { operation: 'alterConfigs', on: 'config', named: 'resources' },
  { operation: 'write', on: 'topic', named: 'resources', inConfigs: 'delayTargets' },
  { operation: 'write', on: 'topic', named: 'resources', inConfigs: 'deadLetterTopic' },
  { operation: 'read', on: 'topic', named: 'resources', inConfigs: 'deadLetterSources' },
] as const satisfies Access;

/** As in Kafka, a response that reveals the topics of a group requires `describe` on all of them. */
export const TOPICS_OF_GROUP = {
  operation: 'describe',
  on: 'topic',
  isDeferred: true,
} as const satisfies Rule;

/** The access rule of inter-node APIs. */
export const NODES_ONLY = [{ operation: 'clusterAction', on: 'cluster' }] as const satisfies Access;
