/**
 * Applies an API's access rules to a request. Unauthorized items are removed and rejected individually, and
 * the rest is executed. Callers therefore cannot learn whether an unauthorized resource exists, and handlers
 * need no checks of their own.
 */

import { CLUSTER_NAME, type Operation, type Resource, type Rule } from '../protocol/access/access.ts';
import type { Denial } from '../protocol/access/denials.ts';
import { ZERO_UUID } from '../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../protocol/errors/errors.ts';
import { CONFIG_REFERENCES, CONFIGS_OF_GROUP, type Configured } from './config-references.ts';

/** Makes the authorization decisions for one caller. */
export interface Authorizer {
  /** With `orByKey`, a permission for some record keys is enough. */
  may(operation: Operation, resource: Resource, name: string, orByKey?: boolean): boolean;
  mayOnAnyTopic(operation: Operation): boolean;
  /** Returns the name of the topic with this id, if it exists. */
  topicName(topicId: string): string | undefined;
  /** Returns the names of the topics for which a share group has state. */
  topicsOfShareGroup(groupId: string): string[];
  /** Returns the message of a denial. Without a name, it fits any resource of the type. */
  explain?(operation: Operation, resource: Resource, name: string | undefined, detail?: string): string;
}

/** A request, a response or a nested struct, treated as untyped fields. */
export type Fields = Readonly<Record<string, unknown>>;

/** A rejected part of a request. */
export interface Rejected {
  readonly request: Fields;
  readonly error: KafkaError;
}

export interface Admission {
  /** The request, reduced to its authorized items. */
  readonly request: Fields;
  readonly rejected: readonly Rejected[];
  /** The messages of the rejected items, for the responses that have no field for them. */
  readonly denials: readonly Denial[];
  /** True if no item remains and the handler must be skipped, because it would read an empty list as "all". */
  readonly isEmpty: boolean;
}

export const DENIED: Readonly<Record<Resource, ErrorName>> = {
  topic: 'TOPIC_AUTHORIZATION_FAILED',
  group: 'GROUP_AUTHORIZATION_FAILED',
  cluster: 'CLUSTER_AUTHORIZATION_FAILED',
  transactionalId: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
};

/** Each message costs a separate response to merge, so further resources of a request share one without a name. */
export const NAMED_DENIALS_MAX = 16;

/** A resource that an item may not use. */
interface Problem {
  readonly resource: Resource;
  readonly name: string;
  /** Set if the item has named the topic only by this id. */
  readonly topicId?: string;
}

/** Creates the errors of one request. Items with the same problem share one. */
class Denials {
  readonly list: Denial[] = [];
  readonly #authorizer: Authorizer;
  readonly #errors = new Map<string, KafkaError>();

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer;
  }

  errorOf({ operation, orOnAnyTopic }: Rule, problem: Problem | 'UNKNOWN_TOPIC_ID'): KafkaError {
    if (problem === 'UNKNOWN_TOPIC_ID') return this.#once(problem, () => new KafkaError(problem));
    const { resource, name, topicId } = problem;
    const { explain, may } = this.#authorizer;
    const code = DENIED[resource];
    const subject = topicId ?? name;
    const key = `${operation} ${resource} ${subject}`;
    if (this.list.length >= NAMED_DENIALS_MAX && !this.#errors.has(key))
      return this.#once(
        `${operation} ${resource}`,
        () => new KafkaError(code, explain?.(operation, resource, undefined)),
      );
    return this.#once(key, () => {
      // An id must not reveal the name of a topic.
      const shown = topicId === undefined || may('describe', 'topic', name) ? name : undefined;
      // The permission on a topic is needed anyway, and makes the one on the cluster unnecessary.
      const message = orOnAnyTopic
        ? explain?.(orOnAnyTopic, 'topic', undefined, ', which an idempotent producer requires')
        : explain?.(operation, resource, shown);
      const error = new KafkaError(code, message);
      const denial: Denial = { subject, errorCode: ERROR_CODE[code], errorMessage: error.message };
      if (explain && operation === 'describe' && resource === 'topic') {
        denial.toRead = explain('read', resource, shown);
        denial.toWrite = explain('write', resource, shown);
      }
      this.list.push(denial);
      return error;
    });
  }

  #once(key: string, create: () => KafkaError): KafkaError {
    const error = this.#errors.get(key) ?? create();
    this.#errors.set(key, error);
    return error;
  }
}

/**
 * Splits a request into authorized and rejected parts. @throws KafkaError if the request is denied as a whole
 */
export function admit(
  rules: readonly Rule[],
  request: Fields,
  delegate: Authorizer,
  onDenied: (operation: Operation, resource: Resource, name: string) => void = () => {},
): Admission {
  const authorizer: Authorizer = {
    ...delegate,
    may(operation, resource, name, orByKey) {
      const isAllowed = delegate.may(operation, resource, name, orByKey);
      if (!isAllowed) onDenied(operation, resource, name);
      return isAllowed;
    },
  };
  const rejected: Rejected[] = [];
  let denials: Denials | undefined;
  const errorOf = (rule: Rule, item: unknown) => {
    const problem = problemOf(rule, item, authorizer);
    if (!problem) return undefined;
    denials ??= new Denials(delegate);
    return denials.errorOf(rule, problem);
  };
  let admitted = request;
  let isEmpty = false;
  for (const rule of rules) {
    if (rule.when && !rule.when(request as never)) continue;
    if (hasAlternativePermission(rule, delegate)) continue;
    if (rule.on === 'cluster') {
      const error = errorOf(rule, CLUSTER_NAME);
      if (error) throw error;
      continue;
    }
    if (rule.named === undefined) continue;
    const [field = '', ...inner] = rule.named.split('.');
    if (rule.inConfigs) {
      const { topics, reason, isNamed } = CONFIG_REFERENCES[rule.inConfigs];
      const referenced = topics(admitted[field] as readonly Configured[], delegate.topicsOfShareGroup);
      const denied = referenced.find((topic) => !authorizer.may(rule.operation, 'topic', topic));
      if (denied === undefined) continue;
      const message = delegate.explain?.(rule.operation, 'topic', isNamed ? denied : undefined, reason);
      throw new KafkaError(DENIED.topic, message);
    }
    if (rule.isWhole) {
      const errors = valuesAt(admitted, [field, ...inner]).map((item) => errorOf(rule, item));
      const error = errors.find(Boolean);
      if (error) throw error;
      continue;
    }
    const value = admitted[field];
    if (typeof value === 'string') {
      const error = errorOf(rule, value);
      if (error) throw error;
    }
    if (!Array.isArray(value) || value.length === 0) continue;
    const { kept, denied } = split(value, inner, (item) => errorOf(rule, item));
    for (const [error, items] of denied)
      rejected.push({ request: { ...withoutLists(request, rules), [field]: items }, error });
    if (denied.size > 0) admitted = { ...admitted, [field]: kept };
    isEmpty ||= rule.isAllIfEmpty === true && kept.length === 0;
  }
  return { request: admitted, rejected, denials: denials?.list ?? [], isEmpty };
}

/** Returns all values at a field path, descending through structs and lists. */
function valuesAt(value: unknown, path: readonly string[]): unknown[] {
  if (value === null || value === undefined) return [];
  if (Array.isArray(value)) return value.flatMap((item) => valuesAt(item, path));
  const [field, ...inner] = path;
  return field === undefined ? [value] : valuesAt((value as Fields)[field], inner);
}

/** Removes from a response the resources that the caller is not authorized to see. */
export function withoutHidden(rules: readonly Rule[], response: Fields, authorizer: Authorizer): Fields {
  let shown = response;
  for (const rule of rules) {
    if (rule.shown === undefined || hasAlternativePermission(rule, authorizer)) continue;
    const [field = '', ...inner] = rule.shown.split('.');
    const value = shown[field];
    if (!Array.isArray(value)) continue;
    const isHidden = (item: unknown) => {
      // Authorize a response item by its name, and ignore its topic id. An item that has only an unknown id
      // refers to no existing topic, so it reveals nothing and stays in the response.
      const named = isFields(item) && (item.name || item.topicName) ? { ...item, topicId: ZERO_UUID } : item;
      const problem = problemOf(rule, named, authorizer);
      return problem === 'UNKNOWN_TOPIC_ID' ? undefined : problem?.resource;
    };
    const { kept, denied } = split(value, inner, isHidden);
    if (denied.size > 0) shown = { ...shown, [field]: kept };
  }
  return shown;
}

/** Merges the error response for the rejected items into the handler's response. */
export function withRejected(response: Fields, rejection: Fields): Fields {
  const joined: Record<string, unknown> = { ...response };
  for (const [field, items] of Object.entries(rejection)) {
    if (Array.isArray(items) && items.length > 0) joined[field] = joinedLists(joined[field], items);
  }
  return joined;
}

/**
 * Concatenates two result lists. A partly rejected item, such as a group with several topics, is merged into
 * one.
 */
function joinedLists(handled: unknown, rejected: readonly unknown[]): unknown[] {
  const joined = Array.isArray(handled) ? [...handled] : [];
  const indexes = new Map(joined.map((item, index) => [ownerOf(item), index]));
  for (const item of rejected) {
    const owner = ownerOf(item);
    const position = owner === undefined ? undefined : indexes.get(owner);
    if (position === undefined) joined.push(item);
    else joined[position] = withRejected(joined[position], item as Fields);
  }
  return joined;
}

const ownerOf = (item: unknown): unknown =>
  isFields(item) ? (item.groupId ?? item.transactionalId) : undefined;

const isFields = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

function hasAlternativePermission({ orOnCluster, orOnAnyTopic }: Rule, authorizer: Authorizer): boolean {
  if (orOnCluster && authorizer.may(orOnCluster, 'cluster', CLUSTER_NAME)) return true;
  return orOnAnyTopic !== undefined && authorizer.mayOnAnyTopic(orOnAnyTopic);
}

interface Split<Reason> {
  readonly kept: unknown[];
  /** The rejected items, grouped by error. */
  readonly denied: ReadonlyMap<Reason, unknown[]>;
}

/**
 * Splits a list into kept and rejected items. If `inner` is given, splits that nested list of each item
 * instead.
 */
function split<Reason>(
  items: readonly unknown[],
  [inner]: readonly string[],
  problemWith: (item: unknown) => Reason | undefined,
): Split<Reason> {
  const kept: unknown[] = [];
  const denied = new Map<Reason, unknown[]>();
  const put = (problem: Reason, item: unknown) => {
    const items = denied.get(problem);
    if (items) items.push(item);
    else denied.set(problem, [item]);
  };
  for (const item of items) {
    if (inner === undefined) {
      const problem = problemWith(item);
      if (problem) put(problem, item);
      else kept.push(item);
      continue;
    }
    const owner = item as Fields;
    const within = owner[inner];
    const parts = Array.isArray(within) ? split(within, [], problemWith) : undefined;
    for (const [problem, part] of parts?.denied ?? []) put(problem, { ...owner, [inner]: part });
    kept.push(parts && parts.denied.size > 0 ? { ...owner, [inner]: parts.kept } : owner);
  }
  return { kept, denied };
}

/** Returns a copy of the request with empty resource lists, as a template for its rejected parts. */
function withoutLists(request: Fields, rules: readonly Rule[]): Fields {
  const lists = rules.flatMap(({ named = '' }) => {
    const [field = ''] = named.split('.');
    return Array.isArray(request[field]) ? [[field, []]] : [];
  });
  return { ...request, ...Object.fromEntries(lists) };
}

/** Kafka's ConfigResource.Type of topics. */
const CONFIGS_OF_TOPIC = 2;

/** Returns the resource whose ACLs cover an item's configs: its topic, its group, or else the cluster. */
export function configResourceOf({ resourceType, resourceName }: Fields): {
  readonly resourceType: Resource;
  readonly resource: string;
} {
  if (resourceType === CONFIGS_OF_TOPIC) return { resourceType: 'topic', resource: String(resourceName) };
  if (resourceType === CONFIGS_OF_GROUP) return { resourceType: 'group', resource: String(resourceName) };
  return { resourceType: 'cluster', resource: CLUSTER_NAME };
}

function problemOf(
  { on, operation, orByKey }: Rule,
  item: unknown,
  authorizer: Authorizer,
): Problem | 'UNKNOWN_TOPIC_ID' | undefined {
  const problem = (resource: Resource, name: string) =>
    authorizer.may(operation, resource, name, orByKey) ? undefined : { resource, name };
  if (typeof item === 'string') return problem(on === 'config' ? 'cluster' : on, item);
  const fields = item as Fields;
  switch (on) {
    case 'config': {
      const { resourceType, resource } = configResourceOf(fields);
      return problem(resourceType, resource);
    }
    case 'topic': {
      const names = topicNames(fields, authorizer);
      if (!names) return 'UNKNOWN_TOPIC_ID';
      const found = names.map((name) => problem('topic', name)).find(Boolean);
      const isById = found && found.name !== givenName(fields);
      return isById ? { ...found, topicId: String(fields.topicId) } : found;
    }
    default:
      return problem(on, String(fields.groupId ?? fields.transactionalId));
  }
}

const givenName = ({ name, topic, topicName }: Fields): string => String(name ?? topic ?? topicName ?? '');

/**
 * Returns the topic names to authorize. If an item has both a name and an id, both are checked, because
 * handlers differ in which they use. Returns undefined for an unknown id: the topic may be so new that only
 * other nodes know it.
 */
function topicNames(fields: Fields, authorizer: Authorizer): string[] | undefined {
  const [given, { topicId }] = [givenName(fields), fields];
  if (typeof topicId !== 'string' || topicId === ZERO_UUID) return [given];
  const found = authorizer.topicName(topicId);
  if (found === undefined) return undefined;
  return given === '' ? [found] : [found, given];
}
