/** Exchanges a password or token for a console session, and ends it. */

import type { Odradek } from '../../client/browser.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { javascriptDigests } from '../../core/platform/crypto/sha256.ts';
import { scramCredential } from '../../core/protocol/access/scram.ts';
import type { Api } from '../../core/protocol/api.ts';
import {
  CreateConsoleSession,
  EndConsoleSession,
  sessionPassword,
} from '../../core/protocol/messages/console-sessions.ts';
import { actAs, admin, connect, enterSession, theClient } from '../session.ts';
import type { Session } from '../stored-login.ts';
import { notify } from '../ui/notice.tsx';

/** Long enough for the election of a controller. */
const TIMEOUT_MS = 6_000;

type Secret = { readonly username: string; readonly password: string } | { readonly token: string };

/**
 * Authenticates, and replaces the shared client on success.
 * @throws KafkaError if authentication fails
 */
export async function logIn(secret: Secret, isKept: boolean): Promise<void> {
  const sasl = 'token' in secret ? { token: () => secret.token } : secret;
  const client = connect(sasl);
  try {
    await admin(client).describeCluster();
    try {
      if (isKept) return enterSession(await createSession(client, secret), true);
    } catch (error) {
      // Operators need the console most during an upgrade or without a controller, when no session can be stored.
      const { code, message } = error as Error & { readonly code?: string };
      const isOld = /^unsupported.version$/i.test(code ?? '');
      notify(
        `This login lasts until the tab reloads: ${isOld ? `sessions require feature level ${CreateConsoleSession.since}` : message}`,
      );
    }
    actAs('token' in secret ? 'token' : secret.username, sasl);
  } finally {
    void client.close();
  }
}

async function createSession(client: Odradek, secret: Secret): Promise<Session> {
  const { name, username, seed, salt, iterations } = await send(client, CreateConsoleSession);
  const keys =
    'token' in secret
      ? undefined
      : scramCredential(javascriptDigests, 'sha256', secret.password, salt, iterations);
  return { name, username, password: sessionPassword(javascriptDigests, seed, keys?.serverKey) };
}

export async function endSession(): Promise<void> {
  await send(theClient(), EndConsoleSession);
}

function send<Response>(client: Odradek, api: Api<object, Response>): Promise<Response> {
  const cluster = client.internalCluster();
  return new AdminCalls(cluster, { timeoutMs: TIMEOUT_MS }, true).retry((attempt) =>
    cluster.sendAny(api, {}, attempt),
  );
}
