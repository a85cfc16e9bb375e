/** Client quota keys and entity types, with Kafka's names. */

import { canonicalAddress, uncompressedAddress } from '../../platform/text/address.ts';
import type { MetadataImage } from './image.ts';
import { type QuotaEntityPart, quotaEntityKey } from './sections/client-quotas.ts';

export { type QuotaEntityPart, quotaEntityKey } from './sections/client-quotas.ts';

const USER = 'user';
const CLIENT_ID = 'client-id';
const IP = 'ip';

/**
 * The per-node quotas of users and client ids: produced and fetched bytes per second, percentage of request
 * handling time, and partitions created or deleted per second.
 */
const CLIENT_QUOTAS = [
  'producer_byte_rate',
  'consumer_byte_rate',
  'request_percentage',
  'controller_mutation_rate',
] as const;
/** The number of new connections per second that a node accepts from an IP address (KIP-612). */
const CONNECTION_RATE = 'connection_creation_rate';

export type ClientQuotaKey = (typeof CLIENT_QUOTAS)[number];

const ENTITY_TYPES: ReadonlySet<string> = new Set([USER, CLIENT_ID, IP]);
const IP_ADDRESS = /^(\d+(\.\d+){3}|[\da-f:]*:[\da-f:.]*)$/i;

/** Returns an entity in the order of Kafka's responses: the client id precedes the user. */
export const sortedEntity = (entity: readonly QuotaEntityPart[]): QuotaEntityPart[] =>
  entity.toSorted((a, b) => (a.entityType < b.entityType ? -1 : 1));

/** Returns an error message if the quota entity is invalid. */
export function quotaEntityProblem(entity: readonly QuotaEntityPart[]): string | undefined {
  if (entity.length === 0) return 'name a user, a client id or both, or an IP address';
  const wrong = entity.find(({ entityType }) => !ENTITY_TYPES.has(entityType));
  if (wrong)
    return `quotas apply to users, client ids and IP addresses, not to the entity type ${JSON.stringify(wrong.entityType)}`;
  const address = entity.find(({ entityType }) => entityType === IP);
  if (address && entity.length > 1) return 'an IP address cannot be combined with a user or client id';
  if (address?.entityName && !IP_ADDRESS.test(address.entityName))
    return `${JSON.stringify(address.entityName)} is not an IP address`;
  if (new Set(entity.map(({ entityType }) => entityType)).size < entity.length)
    return 'an entity type is named twice';
  return entity.some(({ entityName }) => entityName === '') ? 'an entity name is empty' : undefined;
}

/** Returns an error message if the quota key or value is invalid for this entity. */
export function clientQuotaProblem(
  entity: readonly QuotaEntityPart[],
  key: string,
  value: number,
): string | undefined {
  const isAddress = entity.some(({ entityType }) => entityType === IP);
  const quotas: readonly string[] = isAddress ? [CONNECTION_RATE] : CLIENT_QUOTAS;
  if (!quotas.includes(key)) {
    const of = isAddress ? 'IP addresses have' : 'users and client ids have';
    return `there is no such quota ${JSON.stringify(key)}: ${of} ${quotas.join(', ')}`;
  }
  return Number.isFinite(value) && value > 0 ? undefined : `${key} must be above 0, not ${value}`;
}

/** Returns the connection rate quota of an IP address, or undefined if none applies. */
export function connectionRateOf(quotas: MetadataImage['clientQuotas'], address: string): number | undefined {
  const rateOf = (entityName: string | null) =>
    quotas.get(quotaEntityKey([{ entityType: IP, entityName }]))?.values.get(CONNECTION_RATE);
  const canonical = canonicalAddress(address);
  return rateOf(address) ?? rateOf(canonical) ?? rateOf(uncompressedAddress(canonical)) ?? rateOf(null);
}

/** An entity on which a quota can be configured, and the set of clients that share that quota. */
export interface QuotaScope {
  /** The key of the entity that has the quota. */
  readonly entityKey: string;
  /** A key that is equal for all clients that share the quota. */
  readonly sharedBy: string;
}

/**
 * Lists the entities whose quotas can apply to a client, most specific first. The first one that has a quota
 * applies (KIP-13). A user's quota is shared by all of that user's client ids.
 *
 * @param formerUser Another name of the user, whose quotas apply before the defaults
 */
export function quotaScopes(user: string, clientId: string, formerUser?: string): QuotaScope[] {
  const ofUser = (entityName: string | null) => ({ entityType: USER, entityName });
  const ofClient = (entityName: string | null) => ({ entityType: CLIENT_ID, entityName });
  const scope = (sharedBy: readonly string[], ...entity: QuotaEntityPart[]): QuotaScope => ({
    entityKey: quotaEntityKey(entity),
    sharedBy: JSON.stringify(sharedBy),
  });
  const [both, userAlone, clientAlone] = [
    ['both', user, clientId],
    ['user', user],
    ['client', clientId],
  ] as const;
  return [
    ...(formerUser === undefined ? [user, null] : [user, formerUser, null]).flatMap((name) => [
      scope(both, ofUser(name), ofClient(clientId)),
      scope(both, ofUser(name), ofClient(null)),
      scope(userAlone, ofUser(name)),
    ]),
    scope(clientAlone, ofClient(clientId)),
    scope(clientAlone, ofClient(null)),
  ];
}
