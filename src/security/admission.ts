/**
 * Applies an API's access rules to a request. Unauthorized items are removed and rejected individually, and
 * the rest is executed. Callers therefore cannot learn whether an unauthorized resource exists, and handlers
 * need no checks of their own.
 */

import { CLUSTER_NAME, type Operation, type Resource, type Rule } from '../protocol/access.ts';
import { type ErrorName, KafkaError } from '../protocol/errors.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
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
}

/** A request, a response or a nested struct, treated as untyped fields. */
export type Fields = Readonly<Record<string, unknown>>;

/** A rejected part of a request. */
interface Rejected {
  readonly request: Fields;
  readonly error: KafkaError;
}

export interface Admission {
  /** The request, reduced to its authorized items. */
  readonly request: Fields;
  readonly rejected: readonly Rejected[];
  /** True if no item remains and the handler must be skipped, because it would read an empty list as "all". */
  readonly isEmpty: boolean;
}

export const DENIED: Readonly<Record<Resource, ErrorName>> = {
  topic: 'TOPIC_AUTHORIZATION_FAILED',
  group: 'GROUP_AUTHORIZATION_FAILED',
  cluster: 'CLUSTER_AUTHORIZATION_FAILED',
  transactionalId: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
};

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
  let admitted = request;
  let isEmpty = false;
  for (const rule of rules) {
    if (rule.when && !rule.when(request as never)) continue;
    if (hasAlternativePermission(rule, delegate)) continue;
    if (rule.on === 'cluster') {
      if (!authorizer.may(rule.operation, 'cluster', CLUSTER_NAME)) throw new KafkaError(DENIED.cluster);
      continue;
    }
    if (rule.named === undefined) continue;
    const [field = '', ...inner] = rule.named.split('.');
    if (rule.inConfigs) {
      const { topics, denial } = CONFIG_REFERENCES[rule.inConfigs];
      const referenced = topics(admitted[field] as readonly Configured[], delegate.topicsOfShareGroup);
      const denied = referenced.find((topic) => !authorizer.may(rule.operation, 'topic', topic));
      if (denied !== undefined) throw new KafkaError(DENIED.topic, denial(denied));
      continue;
    }
    if (rule.isWhole) {
      const problems = valuesAt(admitted, [field, ...inner]).map((item) => problemOf(rule, item, authorizer));
      const problem = problems.find(Boolean);
      if (problem) throw new KafkaError(problem);
      continue;
    }
    const value = admitted[field];
    if (typeof value === 'string') {
      const problem = problemOf(rule, value, authorizer);
      if (problem) throw new KafkaError(problem);
    }
    if (!Array.isArray(value) || value.length === 0) continue;
    const { kept, denied } = split(value, inner, (item) => problemOf(rule, item, authorizer));
    for (const [problem, items] of denied) {
      rejected.push({
        request: { ...withoutLists(request, rules), [field]: items },
        error: new KafkaError(problem),
      });
    }
    if (denied.size > 0) admitted = { ...admitted, [field]: kept };
    isEmpty ||= rule.isAllIfEmpty === true && kept.length === 0;
  }
  return { request: admitted, rejected, isEmpty };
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
      return problem === 'UNKNOWN_TOPIC_ID' ? undefined : problem;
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

interface Split {
  readonly kept: unknown[];
  /** The rejected items, grouped by error. */
  readonly denied: ReadonlyMap<ErrorName, unknown[]>;
}

/**
 * Splits a list into kept and rejected items. If `inner` is given, splits that nested list of each item
 * instead.
 */
function split(
  items: readonly unknown[],
  [inner]: readonly string[],
  problemWith: (item: unknown) => ErrorName | undefined,
): Split {
  const kept: unknown[] = [];
  const denied = new Map<ErrorName, unknown[]>();
  const put = (problem: ErrorName, item: unknown) => {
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
): ErrorName | undefined {
  const problem = (resource: Resource, name: string) =>
    authorizer.may(operation, resource, name, orByKey) ? undefined : DENIED[resource];
  if (typeof item === 'string') return problem(on === 'config' ? 'cluster' : on, item);
  const fields = item as Fields;
  switch (on) {
    case 'config': {
      const { resourceType, resource } = configResourceOf(fields);
      return problem(resourceType, resource);
    }
    case 'topic': {
      const names = topicNames(fields, authorizer);
      return names ? names.map((name) => problem('topic', name)).find(Boolean) : 'UNKNOWN_TOPIC_ID';
    }
    default:
      return problem(on, String(fields.groupId ?? fields.transactionalId));
  }
}

/**
 * Returns the topic names to authorize. If an item has both a name and an id, both are checked, because
 * handlers differ in which they use. Returns undefined for an unknown id: the topic may be so new that only
 * other nodes know it.
 */
function topicNames(
  { name, topic, topicName, topicId }: Fields,
  authorizer: Authorizer,
): string[] | undefined {
  const given = name ?? topic ?? topicName ?? '';
  if (typeof topicId !== 'string' || topicId === ZERO_UUID) return [String(given)];
  const found = authorizer.topicName(topicId);
  if (found === undefined) return undefined;
  return given === '' ? [found] : [found, String(given)];
}
