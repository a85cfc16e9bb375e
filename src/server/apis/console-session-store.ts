import type { RequestOf } from '../../protocol/api.ts';
import { AlterConsoleSessions } from '../../protocol/messages/console-sessions.ts';
import type { BrokerContext } from './context.ts';
import { sendToController } from './forward.ts';

const TIMEOUT_MS = 5_000;

/** Has the controller add or remove a console session. */
export async function storeConsoleSession(
  context: BrokerContext,
  change: Partial<RequestOf<typeof AlterConsoleSessions>>,
): Promise<void> {
  const request = { added: null, removed: null, ...change };
  // An addition is not repeated, because a late duplicate could revive the session after its logout.
  await sendToController(context, AlterConsoleSessions, request, TIMEOUT_MS, {
    isIdempotent: !request.added,
  });
}
