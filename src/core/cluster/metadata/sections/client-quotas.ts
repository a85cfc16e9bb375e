import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { array, bool, float64, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

/** One component of a quota entity. A null name selects the default for that entity type. */
export interface QuotaEntityPart {
  readonly entityType: string;
  readonly entityName: string | null;
}

/** The quotas of one entity, such as a user and client id pair. `values` is keyed by quota name. */
export interface ClientQuotaImage {
  readonly entity: readonly QuotaEntityPart[];
  readonly values: PersistentMap<string, number>;
}

/**
 * Returns the map key of a quota entity. Its components, such as the user and the client id, are sorted so
 * that their order does not affect the key.
 */
export const quotaEntityKey = (entity: readonly QuotaEntityPart[]): string =>
  JSON.stringify(entity.map(({ entityType, entityName }) => [entityType, entityName]).sort());

/** The quotas of clients (KIP-13, KIP-124). */
export const clientQuotas = section({
  /** The quotas of each entity (user, client id or IP address), keyed by `quotaEntityKey(entity)`. */
  empty: { clientQuotas: persistentMap() as PersistentMap<string, ClientQuotaImage> },

  records: {
    ClientQuota: {
      id: 40,
      since: FEATURE_LEVEL.quotas,
      fields: struct({
        entity: array(struct({ entityType: string(), entityName: string().nullable() })),
        key: string(),
        value: float64(),
        isRemoved: bool(),
      }),
    },
  },

  apply: {
    ClientQuota({ clientQuotas }, { entity, key, value, isRemoved }) {
      const id = quotaEntityKey(entity);
      const before = clientQuotas.get(id)?.values ?? persistentMap<string, number>();
      const values = isRemoved ? before.delete(key) : before.set(key, value);
      const isEmpty = values.size === 0;
      return { clientQuotas: isEmpty ? clientQuotas.delete(id) : clientQuotas.set(id, { entity, values }) };
    },
  },

  *recordsOf({ clientQuotas }) {
    for (const [, { entity, values }] of inOrder(clientQuotas))
      for (const [key, value] of inOrder(values))
        yield { type: 'ClientQuota', entity, key, value, isRemoved: false };
  },
});
