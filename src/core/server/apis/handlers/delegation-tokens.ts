/**
 * Responds like a Kafka broker on which delegation tokens are disabled, which is Kafka's default. Such a broker still
 * lists the APIs, and franz-go takes one that does not for Kafka 1.0.
 */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  CreateDelegationToken,
  DescribeDelegationToken,
  ExpireDelegationToken,
  RenewDelegationToken,
} from '../../../protocol/messages/delegation-tokens.ts';
import { ANONYMOUS, principalText } from '../../../security/principal.ts';
import type { RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

function reject(_context: unknown, _request: unknown, { caller }: RequestContext): never {
  const isAnonymous = principalText(caller.principal) === principalText(ANONYMOUS);
  throw new KafkaError(
    isAnonymous ? 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED' : 'DELEGATION_TOKEN_AUTH_DISABLED',
    'delegation tokens are not supported; use SCRAM or OAUTHBEARER',
  );
}

export const createDelegationToken = serves(CreateDelegationToken, reject);
export const renewDelegationToken = serves(RenewDelegationToken, reject);
export const expireDelegationToken = serves(ExpireDelegationToken, reject);
export const describeDelegationToken = serves(DescribeDelegationToken, reject);
