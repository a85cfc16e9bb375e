/**
 * Finds the administrative changes that a request made, for the audit trail. It follows the access rules in the
 * declaration of the API, so that no handler can forget to report one.
 */

import { CLUSTER_NAME, type Operation, type Rule } from '../../../protocol/access/access.ts';
import type { AnyApi } from '../../../protocol/api.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { configResourceOf, type Fields } from '../../../security/admission.ts';
import type { Change } from './audit.ts';

const CHANGING: ReadonlySet<Operation> = new Set(['create', 'delete', 'alter', 'alterConfigs']);

/** Returns the access rule that names the resources which an API creates, deletes or alters, if it has one. */
export const administrativeRuleOf = ({ access }: AnyApi): Rule | undefined =>
  access === 'everybody' ? undefined : access.find(({ operation }) => CHANGING.has(operation));

/** Returns a change for each item of the request that the response does not reject. */
export function changesIn(rule: Rule, request: Fields, response: Fields): Change[] {
  if (request.validateOnly === true) return [];
  // The lists of AlterFreeze only describe its one change, and would be logged again with each poll.
  if ('freezeId' in request)
    return changesIn(
      rule,
      { state: request.state, mirror: request.mirror, address: request.address },
      { errorCode: response.errorCode },
    );
  // In a request about the cluster, a list of names only describes the change, like the exclusions of a backup.
  const items = listsIn(request)
    .flat()
    .filter((item) => rule.on !== 'cluster' || isFields(item));
  const results = listsIn(response).flat().filter(isFields);
  const byName = new Map<string, Fields>();
  for (const result of results.toReversed()) for (const key of keysOf(result)) byName.set(key, result);
  const reported = new Set<string>();
  return (items.length > 0 ? items : [request]).flatMap((item, index): Change[] => {
    const [key] = keysOf(item);
    // Find the item's result by name. Items without a name, such as ACLs, are matched by their position in
    // the request.
    const result =
      items.length === 0 ? response : ((key === undefined ? undefined : byName.get(key)) ?? results[index]);
    const outcome = response.errorCode
      ? outcomeOf({ errorCode: response.errorCode })
      : outcomeOf(result ?? {});
    if (outcome === undefined) return [];
    const text = JSON.stringify(item);
    if (reported.has(text)) return [];
    reported.add(text);
    // An unclean election can lose records, so the audit entry includes the election type.
    const detail = isFields(item) ? { ...item, electionType: request.electionType } : undefined;
    return [{ operation: rule.operation, ...resourceOf(rule, request, item, result), detail, outcome }];
  });
}

function resourceOf(
  { on, named = '' }: Rule,
  request: Fields,
  item: unknown,
  result: Fields | undefined,
): Pick<Change, 'resourceType' | 'resource'> {
  if (on === 'cluster') return { resourceType: on, resource: CLUSTER_NAME };
  if (on === 'config') return configResourceOf(item as Fields);
  const whole = request[named];
  // Only the response has the name of a topic that was deleted by its id.
  const name = typeof whole === 'string' ? whole : (nameOf(item) ?? nameOf(result) ?? keysOf(item)[0]);
  return { resourceType: on, resource: name ?? '' };
}

/**
 * Returns the outcome to record in the audit log. Returns undefined if every part of the result was rejected,
 * or if the result lists nothing that was affected.
 */
export function outcomeOf(result: Fields): Change['outcome'] | undefined {
  if (result.errorCode === ERROR_CODE.REQUEST_TIMED_OUT) return 'unknown';
  if (result.errorCode) return undefined;
  const lists = listsIn(result);
  if (lists.length === 0) return 'done';
  let outcome: Change['outcome'] | undefined;
  for (const list of lists)
    for (const part of list) {
      const own = isFields(part) ? outcomeOf(part) : undefined;
      if (own === 'done') return own;
      outcome ??= own;
    }
  return outcome;
}

/** Returns the keys used to match a request item with its result in the response. */
function keysOf(item: unknown): string[] {
  const { resourceType = '', topicId = ZERO_UUID, entity } = isFields(item) ? item : {};
  const name = entity === undefined ? nameOf(item) : JSON.stringify(entity);
  return [
    ...(name === undefined ? [] : [`${resourceType}:${name}`]),
    ...(topicId === ZERO_UUID ? [] : [String(topicId)]),
  ];
}

function nameOf(item: unknown): string | undefined {
  const name = isFields(item)
    ? (item.name ?? item.topic ?? item.topicName ?? item.resourceName ?? item.groupId ?? item.user)
    : item;
  return typeof name === 'string' ? name : undefined;
}

const listsIn = (fields: Fields): unknown[][] => Object.values(fields).filter(Array.isArray);

const isFields = (value: unknown): value is Fields => typeof value === 'object' && value !== null;
