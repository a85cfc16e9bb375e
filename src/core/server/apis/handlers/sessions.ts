import { credentialKey, credentialsOf } from '../../../cluster/metadata/sections/scram-credentials.ts';
import { rightsOf } from '../../../cluster/metadata/user-rights.ts';
import { truncated } from '../../../platform/logging/bounded-logger.ts';
import type { ResponseOf } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import {
  CheckAcls,
  DescribeSessions,
  DescribeUser,
  EndSessions,
  LISTED_SESSIONS_MAX,
  RotatePassword,
} from '../../../protocol/messages/sessions.ts';
import { principalText, sessionNamesOf, typeAt, USER } from '../../../security/principal.ts';
import { unmatchedReason } from '../../../security/unmatched-acls.ts';
import type { BrokerContext } from '../context.ts';
import { forwardedToController } from '../forward.ts';
import { isPeer } from '../request-context.ts';
import { serves } from '../serves.ts';

/** A misspelled principal must not look like one without sessions. */
function checkPrincipal({ authenticator }: BrokerContext, principal: string): void {
  const types = [...new Set([USER, ...authenticator.issuers.map(({ name }) => typeAt(USER, name))])];
  if (!types.includes(/^([^:]+):./s.exec(principal)?.[1] ?? ''))
    throw new KafkaError(
      'INVALID_REQUEST',
      `the principal must have the form ${types.map((type) => `${type}:NAME`).join(' or ')}`,
    );
}

export const describeSessions = serves(DescribeSessions, (context, { principal: wanted }) => {
  if (wanted !== null) checkPrincipal(context, wanted);
  const { scramCredentials } = context.image();
  const sessions: ResponseOf<typeof DescribeSessions>['sessions'] = [];
  let count = 0;
  for (const [
    caller,
    { principal, mechanism, clientId, startedAtMs },
  ] of context.authenticator.sessions.open()) {
    if (wanted !== null && !sessionNamesOf(principal).includes(wanted)) continue;
    if (++count > LISTED_SESSIONS_MAX) continue;
    const password = principal.credential?.password;
    const stored =
      password &&
      scramCredentials.get(credentialKey({ user: principal.name, mechanism: password.mechanism }));
    sessions.push({
      principal: truncated(principalText(principal)),
      mechanism,
      hasOldPassword: password !== undefined && stored?.previous?.passwordId === password.id,
      clientId: clientId && truncated(clientId),
      address: caller.remote,
      protocol: caller.connectionId === 0 ? 'http' : caller.encoding,
      startedAtMs: Math.floor(startedAtMs),
    });
  }
  return { count, sessions };
});

const ending = forwardedToController(EndSessions);

export const endSessions = serves(
  EndSessions,
  (context, request, from) => {
    if (!isPeer(from)) checkPrincipal(context, request.principal);
    return ending.handler(context, request, from) as Promise<ResponseOf<typeof EndSessions>>;
  },
  { isForwarded: true },
);

export const rotatePassword = forwardedToController(RotatePassword);

export const describeUser = serves(DescribeUser, async (context, { user }) => {
  await context.catchUp.confirm();
  const image = context.image();
  const credentials = credentialsOf(image, user);
  const rights = [...rightsOf(image, new Set([user]))];
  const quotas = rights.filter(({ removal }) => removal.type === 'ClientQuota').length;
  return {
    credentials: credentials.map(({ mechanism, salt, iterations }) => ({ mechanism, salt, iterations })),
    isRotating: credentials.some(({ previous }) => previous),
    isSuperUser: context.access.superUsers.includes(`${USER}:${user}`),
    grants: rights.length - quotas,
    quotas,
    endsReplacedSessions:
      context.config.endsReplacedSessions === true && image.featureLevel >= FEATURE_LEVEL.sessions,
    removesGrants: context.config.removesGrants === true,
  };
});

export const checkAcls = serves(CheckAcls, ({ authenticator }, { acls }) => ({
  reasons: acls
    .map((acl) => unmatchedReason(acl, authenticator.issuers))
    .map((reason) => (reason === undefined ? null : truncated(reason))),
}));
