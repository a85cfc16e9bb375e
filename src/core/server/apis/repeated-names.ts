/**
 * Deduplicates the resources named in a request. Repeating a name costs a client as little as three bytes,
 * but would add another full description of the topic or group to the response.
 */

import { andThen } from '../../platform/maybe-promise.ts';
import type { AnyApi } from '../../protocol/api.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { Fields } from '../../security/admission.ts';
import { isPeer } from './request-context.ts';
import type { ServedApi } from './serves.ts';

/** Wraps a handler to remove duplicates from the lists that the API declares as `distinct`. */
export function deduplicated({ distinct }: AnyApi, handler: ServedApi['handler']): ServedApi['handler'] {
  if (!distinct) return handler;
  const [inRequest = [], inResponse = []] = [distinct.request, distinct.response].map((paths) =>
    paths?.map((path) => path.split('.')),
  );
  return (context, request, from) => {
    // Skip requests from nodes: they contain no duplicates, and follower fetches are the hottest path.
    if (isPeer(from)) return handler(context, request, from);
    const response = handler(context, withoutDuplicates(request as Fields, inRequest, true), from);
    if (inResponse.length === 0) return response;
    return andThen(response, (all) => all && withoutDuplicates(all as Fields, inResponse, false));
  };
}

/** The names seen so far in a list and, for each of them, the names seen in its nested list. */
interface Seen {
  readonly items: Map<unknown, { readonly item: unknown; text?: string }>;
  readonly within: Map<unknown, Seen>;
}

const nothingSeen = (): Seen => ({ items: new Map(), within: new Map() });

/**
 * Removes duplicates and preserves order. A topic may appear twice with different partitions, because
 * consumers rotate partitions for fairness (KIP-74).
 * @throws KafkaError if `mustAgree` is set and a duplicate differs from the first occurrence
 */
function withoutDuplicates(message: Fields, paths: readonly string[][], mustAgree: boolean): Fields {
  return paths.every((path) => isDistinct(message, path, 0)) ? message : pruned(message, paths, mustAgree);
}

/** Proves without copying that no list on the path repeats a name, which is true of almost every message. */
function isDistinct(owner: Fields, path: readonly string[], depth: number): boolean {
  const items = owner[path[depth] as string];
  if (!Array.isArray(items)) return true;
  if (items.length > 1) {
    const names = new Set<unknown>();
    for (const item of items) names.add(identityOf(item));
    if (names.size < items.length) return false;
  }
  if (depth + 1 < path.length) for (const item of items) if (!isDistinct(item, path, depth + 1)) return false;
  return true;
}

function pruned(message: Fields, paths: readonly string[][], mustAgree: boolean): Fields {
  const prune = (owner: Fields, [field = '', ...inner]: readonly string[], seen: Seen): Fields => {
    const items = owner[field];
    if (!Array.isArray(items)) return owner;
    const kept: unknown[] = [];
    for (const item of items) {
      const name = identityOf(item);
      const list = inner[0] === undefined ? undefined : item[inner[0]];
      if (list?.length > 0) {
        const within = seen.within.get(name) ?? nothingSeen();
        seen.within.set(name, within);
        const rest = prune(item, inner, within);
        if ((rest[inner[0] ?? ''] as unknown[]).length > 0) kept.push(rest);
        continue;
      }
      const first = seen.items.get(name);
      if (!first) {
        seen.items.set(name, { item });
        kept.push(item);
      } else if (mustAgree && typeof item === 'object') {
        first.text ??= JSON.stringify(first.item);
        if (JSON.stringify(item) !== first.text)
          throw new KafkaError(
            'INVALID_REQUEST',
            `the request repeats an item of ${field} with different values`,
          );
      }
    }
    return { ...owner, [field]: kept };
  };
  return paths.reduce((rest, path) => prune(rest, path, nothingSeen()), message);
}

/** Returns the key that identifies an item's partition, topic, group, user or other resource. */
function identityOf(item: unknown): unknown {
  if (typeof item !== 'object' || item === null) return item;
  const fields = item as Fields;
  const partition = fields.partitionIndex ?? fields.partition;
  if (partition !== undefined) return partition;
  if (fields.resourceType !== undefined) return `${fields.resourceType} ${fields.resourceName}`;
  if (fields.entity !== undefined) return JSON.stringify(fields.entity);
  // As in `resolveTopic`, a topic id takes precedence over a name. Topic names cannot contain a space, so the
  // key `id ...` never equals a name.
  if (typeof fields.topicId === 'string' && fields.topicId !== ZERO_UUID) return `id ${fields.topicId}`;
  return fields.name ?? fields.topic ?? fields.topicName ?? fields.groupId ?? fields.user ?? fields.feature;
}
