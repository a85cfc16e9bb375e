/**
 * Answers each name once, however often a request repeats it. Otherwise three bytes of a request could ask for
 * another copy of a whole topic or group.
 */

import type { AnyApi } from '../protocol/api.ts';
import { KafkaError } from '../protocol/errors.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
import type { Fields } from '../security/admission.ts';
import { isPeer } from './caller.ts';
import type { ServedApi } from './serves.ts';

/** Removes the repetitions from the lists that the API declares as `distinct`. */
export function answeringOnce({ distinct }: AnyApi, handler: ServedApi['handler']): ServedApi['handler'] {
  if (!distinct) return handler;
  const [inRequest = [], inResponse = []] = [distinct.request, distinct.response].map((paths) =>
    paths?.map((path) => path.split('.')),
  );
  return (context, request, from) => {
    // Nodes repeat nothing, and the fetches of followers are the hottest path.
    if (isPeer(from)) return handler(context, request, from);
    const response = handler(context, withoutRepetitions(request as Fields, inRequest, true), from);
    if (inResponse.length === 0) return response;
    return Promise.resolve(response).then(
      (all) => all && withoutRepetitions(all as Fields, inResponse, false),
    );
  };
}

/** The names that a list has had so far. Each leads to those of the list within its item. */
interface Seen {
  readonly items: Map<unknown, { readonly item: unknown; text?: string }>;
  readonly within: Map<unknown, Seen>;
}

const nothingSeen = (): Seen => ({ items: new Map(), within: new Map() });

/**
 * Items keep their places: a topic may stand twice with different partitions, which is how consumers take turns
 * (KIP-74). @throws KafkaError if `mustAgree`, and a repetition asks for something else than the first mention
 */
function withoutRepetitions(message: Fields, paths: readonly string[][], mustAgree: boolean): Fields {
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
        const pruned = prune(item, inner, within);
        if ((pruned[inner[0] ?? ''] as unknown[]).length > 0) kept.push(pruned);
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
            `the request repeats an item of ${field} with other values`,
          );
      }
    }
    return { ...owner, [field]: kept };
  };
  return paths.reduce((pruned, path) => prune(pruned, path, nothingSeen()), message);
}

/** The value by which an item names its partition, topic, group, user or other resource. */
function identityOf(item: unknown): unknown {
  if (typeof item !== 'object' || item === null) return item;
  const fields = item as Fields;
  const partition = fields.partitionIndex ?? fields.partition;
  if (partition !== undefined) return partition;
  if (fields.resourceType !== undefined) return `${fields.resourceType} ${fields.resourceName}`;
  if (fields.entity !== undefined) return JSON.stringify(fields.entity);
  // As in `topicAsked`, an id goes before a name. No topic name has a space.
  if (typeof fields.topicId === 'string' && fields.topicId !== ZERO_UUID) return `id ${fields.topicId}`;
  return fields.name ?? fields.topic ?? fields.topicName ?? fields.groupId ?? fields.user ?? fields.feature;
}
