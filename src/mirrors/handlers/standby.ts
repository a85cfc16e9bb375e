/** The APIs of standbys. The controller of the source or of the target handles all of them. */

import { shellWord } from '../../core/platform/text/shell-word.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { principalText } from '../../core/security/principal.ts';
import { forwardedToController } from '../../core/server/apis/forward.ts';
import { isPeer } from '../../core/server/apis/request-context.ts';
import type { ServedApi } from '../../core/server/apis/serves.ts';
import { feedersOf, isAdministrator } from '../controller/standbys/access.ts';
import {
  DescribeHeldCut,
  DescribeStandbys,
  ReadStandbyCut,
  RecoverTopic,
  ReportStandbyCut,
  RetireStandby,
  SealStandby,
  type StoreCutRequest,
  StoreStandbyCut,
  TakeStandbyCut,
} from '../protocol/messages/standby.ts';
import { auditingAccessItems } from './followed-access.ts';

export const takeStandbyCut = forwardedToController(TakeStandbyCut);
export const readStandbyCut = forwardedToController(ReadStandbyCut);
export const reportStandbyCut = forwardedToController(ReportStandbyCut);
export const describeStandbys = forwardedToController(DescribeStandbys);
export const describeHeldCut = forwardedToController(DescribeHeldCut);
export const sealStandby = forwardedToController(SealStandby);
export const retireStandby = forwardedToController(RetireStandby);
export const recoverTopic = forwardedToController(RecoverTopic);

const storing = forwardedToController(StoreStandbyCut);

/** Only the node that receives the request knows the caller, whom the source's users and ACLs must not lock out. */
export const storeStandbyCut: ServedApi = {
  ...storing,
  async handler(context, request, from) {
    if (isPeer(from)) return await storing.handler(context, request, from);
    const { isEnabled, superUsers } = context.access;
    const caller = principalText(from.caller.principal);
    const cut = request as StoreCutRequest;
    const image = context.image();
    const isFromFeeder =
      isEnabled &&
      !superUsers.includes(caller) &&
      !image.acls.find((acl) => acl.principal === caller && isAdministrator(acl));
    // The permission of any other caller could end with the first ACL that arrives.
    if (isFromFeeder && !feedersOf(image).includes(caller)) {
      const role =
        image.featureLevel >= FEATURE_LEVEL.roles ? `standby-target ${shellWord(cut.mirror)}` : "standby '*'";
      throw new KafkaError(
        'CLUSTER_AUTHORIZATION_FAILED',
        `${caller} requires ACLs of its own on the target; run "odradek acls grant ${caller} ${role}"`,
      );
    }
    const checked = { ...cut, keptPrincipals: [caller, ...superUsers], isFromFeeder };
    return await auditingAccessItems(context, checked, from, () => storing.handler(context, checked, from));
  },
};
