/** Describes and alters client quotas. */

import { AlterClientQuotas } from '../../protocol/messages/alter-client-quotas.ts';
import { DescribeClientQuotas } from '../../protocol/messages/describe-client-quotas.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { AdminCalls } from './calls.ts';
import { check, only } from './retry.ts';
import type { ClientQuotas, QuotaDescription, QuotaEntity } from './types.ts';

const USER = 'user';
const CLIENT_ID = 'client-id';
const IP = 'ip';

/** Sets quotas. A null value removes the quota. */
export async function alterQuotas(
  calls: AdminCalls,
  { user, clientId, ip }: QuotaEntity,
  quotas: { readonly [K in keyof ClientQuotas]: number | null },
): Promise<void> {
  const entity = [
    ...(user === undefined ? [] : [{ entityType: USER, entityName: user }]),
    ...(clientId === undefined ? [] : [{ entityType: CLIENT_ID, entityName: clientId }]),
    ...(ip === undefined ? [] : [{ entityType: IP, entityName: ip }]),
  ];
  const ops = Object.entries(quotas).map(([key, value]) => ({
    key,
    value: value ?? 0,
    remove: value === null,
  }));
  const request = { entries: [{ entity, ops }], validateOnly: false };
  await calls.change(undefined, async (attempt) =>
    check(only((await calls.cluster.sendAny(AlterClientQuotas, request, attempt)).entries)),
  );
}

/** Describes all quotas, without retrying. */
export async function describeQuotas(cluster: Cluster): Promise<QuotaDescription[]> {
  const response = await cluster.sendHedged(DescribeClientQuotas, { components: [], strict: false });
  check(response);
  return (response.entries ?? []).map(({ entity, values }) => {
    const names = new Map(entity.map(({ entityType, entityName }) => [entityType, entityName]));
    const [user, clientId, ip] = [names.get(USER), names.get(CLIENT_ID), names.get(IP)];
    return {
      ...(user !== undefined && { user }),
      ...(clientId !== undefined && { clientId }),
      ...(ip !== undefined && { ip }),
      quotas: Object.fromEntries(values.map(({ key, value }) => [key, value])),
    };
  });
}
