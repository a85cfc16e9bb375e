/** Exchanges a password or token for a console session, and ends one. */

import { credentialKey, passwordsOf } from '../../../cluster/metadata/sections/scram-credentials.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  AlterConsoleSessions,
  CreateConsoleSession,
  EndConsoleSession,
} from '../../../protocol/messages/console-sessions.ts';
import { storeConsoleSession } from '../console-session-store.ts';
import { controllerOnly } from '../forward.ts';
import { serves } from '../serves.ts';

export const alterConsoleSessions = controllerOnly(AlterConsoleSessions);

export const createConsoleSession = serves(CreateConsoleSession, async (context, _, from) => {
  const { principal } = from.caller;
  const { name, credential, claims } = principal;
  // A session that could create its successor would never expire.
  if (credential?.kind !== 'password' && credential?.kind !== 'token')
    throw new KafkaError(
      'CLUSTER_AUTHORIZATION_FAILED',
      'a console session requires authentication with a password or a token',
    );
  if (principal.isEndUser || context.access.endUserOfClient(from.caller) !== undefined)
    throw new KafkaError('CLUSTER_AUTHORIZATION_FAILED', 'end users get no console session');
  // The session would not keep the limits of the token.
  if (principal.isDisputed)
    throw new KafkaError(
      'CLUSTER_AUTHORIZATION_FAILED',
      'the security settings of another node reject this token',
    );
  const { password } = credential;
  const stored =
    password &&
    context.image().scramCredentials.get(credentialKey({ user: name, mechanism: password.mechanism }));
  const used = stored && passwordsOf(stored).find(({ passwordId = 0 }) => passwordId === password?.id);
  if (password && !used) throw new KafkaError('CLUSTER_AUTHORIZATION_FAILED', 'the password was revoked');
  const { session, seed } = context.authenticator.consoleSessions.issue(principal, {
    used,
    untilMs: claims && Number(claims.get('exp')) * 1000,
  });
  await storeConsoleSession(context, from, { added: session });
  const { salt = new Uint8Array(0), iterations = 0 } = used ?? {};
  return { throttleTimeMs: 0, name, username: session.username, seed, salt, iterations };
});

export const endConsoleSession = serves(EndConsoleSession, async (context, _, from) => {
  const removed = from.caller.principal.credential?.consoleSession;
  if (removed !== undefined) await storeConsoleSession(context, from, { removed });
  return { throttleTimeMs: 0 };
});
