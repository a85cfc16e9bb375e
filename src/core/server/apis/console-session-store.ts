import { CLUSTER_NAME } from '../../protocol/access/access.ts';
import type { RequestOf } from '../../protocol/api.ts';
import { AlterConsoleSessions } from '../../protocol/messages/console-sessions.ts';
import type { BrokerContext } from './context.ts';
import { sendToController } from './forward.ts';
import type { RequestContext } from './request-context.ts';

const TIMEOUT_MS = 5_000;

/** Has the controller add or remove a console session. */
export async function storeConsoleSession(
  context: BrokerContext,
  from: RequestContext,
  change: Partial<Pick<RequestOf<typeof AlterConsoleSessions>, 'added' | 'removed'>>,
): Promise<void> {
  const isAdministrator = context.access.may(from, 'alter', 'cluster', CLUSTER_NAME);
  const request = { added: null, removed: null, isAdministrator, ...change };
  // An addition is not repeated, because a late duplicate could revive the session after its logout.
  await sendToController(context, AlterConsoleSessions, request, TIMEOUT_MS, {
    isIdempotent: !request.added,
  });
}
