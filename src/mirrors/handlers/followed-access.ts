/** Audits the users and ACLs in the cuts of a standby. The rest of a cut is only a step. */

import { CLUSTER_NAME } from '../../core/protocol/access/access.ts';
import { isEqual } from '../../core/protocol/access/scram.ts';
import { codeOf } from '../../core/protocol/errors/errors.ts';
import type { Fields } from '../../core/security/admission.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { outcomeOf } from '../../core/server/apis/logging/administrative-changes.ts';
import type { RequestContext } from '../../core/server/apis/request-context.ts';
import { METADATA_FORMAT } from '../../node/metadata.ts';
import { ACL_PREFIX, USER_PREFIX } from '../metadata/followed-items.ts';
import { type CutItem, type StoreCutRequest, StoreStandbyCut } from '../protocol/messages/standby.ts';

const TARGET = { operation: 'alter', resourceType: 'cluster', resource: CLUSTER_NAME } as const;

export async function auditingAccessItems<Response>(
  { audit, image }: BrokerContext,
  { mirror, items, isFromFeeder }: StoreCutRequest,
  from: RequestContext,
  store: () => Response,
): Promise<Awaited<Response>> {
  const applied = image().standbyCuts.get(mirror)?.items;
  const changed = items.filter(({ key, data }) => {
    if (!key.startsWith(USER_PREFIX) && !key.startsWith(ACL_PREFIX)) return false;
    // A mirror that starts sends every item again.
    const known = applied?.get(key)?.data;
    return !(data && known && isEqual(known, data));
  });
  if (changed.length === 0) return await store();
  const details = changed.map((item) => ({ mirror, isFromFeeder, ...detailOf(item) }));
  const report = ({ errorCode }: Fields) => {
    const outcome = outcomeOf({ errorCode });
    if (outcome)
      for (const detail of details)
        audit.changed(StoreStandbyCut.name, from, { ...TARGET, outcome, detail }, 'copy');
  };
  await audit.backlogOf(from);
  try {
    const response = await store();
    report(response as Fields);
    return response;
  } catch (error) {
    report({ errorCode: codeOf(error) });
    throw error;
  }
}

function detailOf({ key, data }: CutItem): object {
  const [record] = data ? METADATA_FORMAT.decode(data) : [];
  if (record?.type === 'ScramCredential') return { user: record.user, mechanism: record.mechanism };
  return record?.type === 'AccessControlEntry' ? record : { item: key, isRemoved: !data };
}
