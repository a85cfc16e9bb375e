/**
 * Applies an API's access rules to a request. Unauthorized items are removed and rejected individually, and
 * the rest is executed. Callers therefore cannot learn whether an unauthorized resource exists, and handlers
 * need no checks of their own.
 */

import { CLUSTER_NAME, type Operation, type Resource, type Rule } from '../protocol/access.ts';
import { type ErrorName, KafkaError } from '../protocol/errors.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';

/** Makes the authorization decisions for one caller. */
export interface Judge {
  may(operation: Operation, resource: Resource, name: string): boolean;
  mayOnAnyTopic(operation: Operation): boolean;
  /** Returns the name of the topic with this id, if it exists. */
  topicName(topicId: string): string | undefined;
}

/** A message, or a part of one, whose type does not matter here. */
export type Fields = Readonly<Record<string, unknown>>;

/** A rejected part of a request. */
interface Refused {
  readonly request: Fields;
  readonly error: KafkaError;
}

export interface Admission {
  /** The request, reduced to its authorized items. */
  readonly request: Fields;
  readonly refused: readonly Refused[];
  /** True if no item remains and the handler must be skipped, because it would read an empty list as "all". */
  readonly isOver: boolean;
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
  asked: Judge,
  onDenied: (operation: Operation, resource: Resource, name: string) => void = () => {},
): Admission {
  const judge: Judge = {
    ...asked,
    may(operation, resource, name) {
      const isAllowed = asked.may(operation, resource, name);
      if (!isAllowed) onDenied(operation, resource, name);
      return isAllowed;
    },
  };
  const refused: Refused[] = [];
  let admitted = request;
  let isOver = false;
  for (const rule of rules) {
    if (rule.when && !rule.when(request as never)) continue;
    if (hasOtherRight(rule, asked)) continue;
    if (rule.on === 'cluster') {
      if (!judge.may(rule.operation, 'cluster', CLUSTER_NAME)) throw new KafkaError(DENIED.cluster);
      continue;
    }
    if (rule.named === undefined) continue;
    const [field = '', ...inner] = rule.named.split('.');
    if (rule.isWhole) {
      const problems = valuesAt(admitted, [field, ...inner]).map((item) => problemOf(rule, item, judge));
      const problem = problems.find(Boolean);
      if (problem) throw new KafkaError(problem);
      continue;
    }
    const value = admitted[field];
    if (typeof value === 'string') {
      const problem = problemOf(rule, value, judge);
      if (problem) throw new KafkaError(problem);
    }
    if (!Array.isArray(value) || value.length === 0) continue;
    const { kept, cut } = split(value, inner, (item) => problemOf(rule, item, judge));
    for (const [problem, items] of cut) {
      refused.push({
        request: { ...withoutLists(request, rules), [field]: items },
        error: new KafkaError(problem),
      });
    }
    if (cut.size > 0) admitted = { ...admitted, [field]: kept };
    isOver ||= rule.isAllIfEmpty === true && kept.length === 0;
  }
  return { request: admitted, refused, isOver };
}

/** Returns all values at a field path, descending through structs and lists. */
function valuesAt(value: unknown, path: readonly string[]): unknown[] {
  if (value === null || value === undefined) return [];
  if (Array.isArray(value)) return value.flatMap((item) => valuesAt(item, path));
  const [field, ...inner] = path;
  return field === undefined ? [value] : valuesAt((value as Fields)[field], inner);
}

/** Removes from a response the resources that the caller is not authorized to see. */
export function withoutHidden(rules: readonly Rule[], answer: Fields, judge: Judge): Fields {
  let shown = answer;
  for (const rule of rules) {
    if (rule.shown === undefined || hasOtherRight(rule, judge)) continue;
    const [field = '', ...inner] = rule.shown.split('.');
    const value = shown[field];
    if (!Array.isArray(value)) continue;
    const isHidden = (item: unknown) => {
      // Authorize by name if there is one. A topic without a name does not exist, so it need not be hidden.
      const named = isFields(item) && item.name ? { ...item, topicId: ZERO_UUID } : item;
      const problem = problemOf(rule, named, judge);
      return problem === 'UNKNOWN_TOPIC_ID' ? undefined : problem;
    };
    const { kept, cut } = split(value, inner, isHidden);
    if (cut.size > 0) shown = { ...shown, [field]: kept };
  }
  return shown;
}

/** Merges the error response for the rejected items into the handler's response. */
export function withRejected(answer: Fields, refusal: Fields): Fields {
  const joined: Record<string, unknown> = { ...answer };
  for (const [field, items] of Object.entries(refusal)) {
    if (Array.isArray(items) && items.length > 0) joined[field] = joinedLists(joined[field], items);
  }
  return joined;
}

/**
 * Concatenates two result lists. A partly rejected item, such as a group with several topics, is merged into
 * one.
 */
function joinedLists(answered: unknown, refused: readonly unknown[]): unknown[] {
  const joined = Array.isArray(answered) ? [...answered] : [];
  const places = new Map(joined.map((item, index) => [ownerOf(item), index]));
  for (const item of refused) {
    const owner = ownerOf(item);
    const place = owner === undefined ? undefined : places.get(owner);
    if (place === undefined) joined.push(item);
    else joined[place] = withRejected(joined[place], item as Fields);
  }
  return joined;
}

const ownerOf = (item: unknown): unknown =>
  isFields(item) ? (item.groupId ?? item.transactionalId) : undefined;

const isFields = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

function hasOtherRight({ orOnCluster, orOnAnyTopic }: Rule, judge: Judge): boolean {
  if (orOnCluster && judge.may(orOnCluster, 'cluster', CLUSTER_NAME)) return true;
  return orOnAnyTopic !== undefined && judge.mayOnAnyTopic(orOnAnyTopic);
}

interface Split {
  readonly kept: unknown[];
  /** The rejected items, grouped by error. */
  readonly cut: ReadonlyMap<ErrorName, unknown[]>;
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
  const cut = new Map<ErrorName, unknown[]>();
  const put = (problem: ErrorName, item: unknown) => {
    const items = cut.get(problem);
    if (items) items.push(item);
    else cut.set(problem, [item]);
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
    for (const [problem, part] of parts?.cut ?? []) put(problem, { ...owner, [inner]: part });
    kept.push(parts && parts.cut.size > 0 ? { ...owner, [inner]: parts.kept } : owner);
  }
  return { kept, cut };
}

/** Returns a copy of the request with empty resource lists, as a template for its rejected parts. */
function withoutLists(request: Fields, rules: readonly Rule[]): Fields {
  const lists = rules.flatMap(({ named = '' }) => {
    const [field = ''] = named.split('.');
    return Array.isArray(request[field]) ? [[field, []]] : [];
  });
  return { ...request, ...Object.fromEntries(lists) };
}

/**
 * Kafka's ConfigResource.Type of topics and groups. All other types are authorized against the cluster
 * resource.
 */
const CONFIGS_OF_TOPIC = 2;
const CONFIGS_OF_GROUP = 32;

/** The resource whose ACLs cover the configs that an item of a request names. */
export function configResourceOf({ resourceType, resourceName }: Fields): {
  readonly resourceType: Resource;
  readonly resource: string;
} {
  if (resourceType === CONFIGS_OF_TOPIC) return { resourceType: 'topic', resource: String(resourceName) };
  if (resourceType === CONFIGS_OF_GROUP) return { resourceType: 'group', resource: String(resourceName) };
  return { resourceType: 'cluster', resource: CLUSTER_NAME };
}

function problemOf({ on, operation }: Rule, item: unknown, judge: Judge): ErrorName | undefined {
  const problem = (resource: Resource, name: string) =>
    judge.may(operation, resource, name) ? undefined : DENIED[resource];
  if (typeof item === 'string') return problem(on === 'config' ? 'cluster' : on, item);
  const fields = item as Fields;
  switch (on) {
    case 'config': {
      const { resourceType, resource } = configResourceOf(fields);
      return problem(resourceType, resource);
    }
    case 'topic': {
      const names = topicNames(fields, judge);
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
function topicNames({ name, topic, topicId }: Fields, judge: Judge): string[] | undefined {
  const given = name ?? topic ?? '';
  if (typeof topicId !== 'string' || topicId === ZERO_UUID) return [String(given)];
  const found = judge.topicName(topicId);
  if (found === undefined) return undefined;
  return given === '' ? [found] : [found, String(given)];
}
