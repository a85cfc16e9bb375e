/** The quotas that clients can have, and the entities that can have them, under Kafka's names. */

import { canonicalAddress, uncompressedAddress } from '../platform/text/address.ts';
import type { MetadataImage } from './image.ts';
import { type QuotaEntityPart, quotaEntityKey } from './sections/client-quotas.ts';

export { type QuotaEntityPart, quotaEntityKey } from './sections/client-quotas.ts';

const USER = 'user';
const CLIENT_ID = 'client-id';
const IP = 'ip';

/**
 * Bytes a second that clients may write through one node, and read from it; the share of its time that their requests
 * may take, in percent; and the partitions a second that they may create and delete through it.
 */
const CLIENT_QUOTAS = [
  'producer_byte_rate',
  'consumer_byte_rate',
  'request_percentage',
  'controller_mutation_rate',
] as const;
/** The connections a second that a node takes from an IP address (KIP-612). */
const CONNECTION_RATE = 'connection_creation_rate';

export type ClientQuotaKey = (typeof CLIENT_QUOTAS)[number];

const ENTITY_TYPES: ReadonlySet<string> = new Set([USER, CLIENT_ID, IP]);
const IP_ADDRESS = /^(\d+(\.\d+){3}|[\da-f:]*:[\da-f:.]*)$/i;

/** Returns the problem with an entity that is to have quotas, or `undefined` when there is none. */
export function quotaEntityProblem(entity: readonly QuotaEntityPart[]): string | undefined {
  if (entity.length === 0) return 'name a user, a client id or both, or an IP address';
  const wrong = entity.find(({ entityType }) => !ENTITY_TYPES.has(entityType));
  if (wrong)
    return `users, client ids and IP addresses have quotas, not entities of the type ${JSON.stringify(wrong.entityType)}`;
  const address = entity.find(({ entityType }) => entityType === IP);
  if (address && entity.length > 1) return 'an IP address has quotas alone, not with a user or client id';
  if (address?.entityName && !IP_ADDRESS.test(address.entityName))
    return `${JSON.stringify(address.entityName)} is no IP address`;
  if (new Set(entity.map(({ entityType }) => entityType)).size < entity.length)
    return 'a type is named twice';
  return entity.some(({ entityName }) => entityName === '') ? 'a name is empty' : undefined;
}

/** Returns the problem with a quota of this key and value, or `undefined` when there is none. */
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

/** The connections a second that a node takes from an IP address; undefined if no quota says so. */
export function connectionRateOf(quotas: MetadataImage['clientQuotas'], address: string): number | undefined {
  const rateOf = (entityName: string | null) =>
    quotas.get(quotaEntityKey([{ entityType: IP, entityName }]))?.values.get(CONNECTION_RATE);
  const canonical = canonicalAddress(address);
  return rateOf(address) ?? rateOf(canonical) ?? rateOf(uncompressedAddress(canonical)) ?? rateOf(null);
}

/** The clients that share one quota, and where it is set. */
export interface QuotaScope {
  /** The key of the entity that has the quota. */
  readonly entityKey: string;
  /** Names the clients that use up the quota together. */
  readonly sharedBy: string;
}

/**
 * Lists the entities whose quotas a client may have, the most specific first; the first one that has a quota counts
 * (KIP-13). A quota of a user counts for all its clients together, whatever their ids are.
 */
export function quotaScopes(user: string, clientId: string): QuotaScope[] {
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
    scope(both, ofUser(user), ofClient(clientId)),
    scope(both, ofUser(user), ofClient(null)),
    scope(userAlone, ofUser(user)),
    scope(both, ofUser(null), ofClient(clientId)),
    scope(both, ofUser(null), ofClient(null)),
    scope(userAlone, ofUser(null)),
    scope(clientAlone, ofClient(clientId)),
    scope(clientAlone, ofClient(null)),
  ];
}
