/** Stores the sessions of the console, and bounds their number and size. */

import { asStored } from '../../../platform/time/stored-dates.ts';
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { AlterConsoleSessions } from '../../../protocol/messages/console-sessions.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { ConsoleSession } from '../../metadata/sections/console-sessions.ts';
import { type Decision, Draft } from '../draft.ts';
import { groupBy } from '../responses.ts';

export const SESSIONS_PER_PRINCIPAL_MAX = 20;
export const SESSIONS_MAX = 2_000;
/** Enough for the 200 groups that Microsoft Entra ID puts into a token at most. */
const IDENTITY_CHARS_MAX = 16_384;

export const fitsInSession = (principal: string, groups: readonly string[]): boolean =>
  [principal, ...groups].join().length <= IDENTITY_CHARS_MAX;

export function alterConsoleSessions(
  image: MetadataImage,
  { added, removed, isAdministrator }: RequestOf<typeof AlterConsoleSessions>,
): Decision<ResponseOf<typeof AlterConsoleSessions>> {
  const draft = new Draft(image);
  if (removed !== null && image.consoleSessions.has(removed))
    draft.push({ type: 'RemoveConsoleSession', username: removed });
  if (added && !image.consoleSessions.has(added.username)) {
    if (!fitsInSession(added.principal, added.groups))
      throw new KafkaError(
        'POLICY_VIOLATION',
        `the user's name and groups exceed ${IDENTITY_CHARS_MAX} characters; have the issuer send only the groups that ACLs name`,
      );
    const displaced = displacedBy(added, draft.image, isAdministrator);
    if (displaced) draft.push({ type: 'RemoveConsoleSession', username: displaced.username });
    draft.push({ type: 'ConsoleSession', ...added });
  }
  return { draft, reply: () => ({ throttleTimeMs: 0 }) };
}

/**
 * A closed tab leaves its session behind, so at a limit the oldest session of the largest user makes room. Nobody
 * loses their only session to another user, except to an administrator.
 */
function displacedBy(
  added: ConsoleSession,
  { consoleSessions }: MetadataImage,
  isAdministrator: boolean,
): ConsoleSession | undefined {
  const byPrincipal = groupBy([...consoleSessions.values()], ({ principal }) => principal);
  const own = byPrincipal.get(added.principal) ?? [];
  if (own.length < SESSIONS_PER_PRINCIPAL_MAX && consoleSessions.size < SESSIONS_MAX) return undefined;
  let largest = own;
  for (const sessions of byPrincipal.values())
    if (sessions.length > Math.max(largest.length, 1)) largest = sessions;
  if (largest.length === 0 && isAdministrator) largest = [...consoleSessions.values()];
  if (largest.length === 0)
    throw new KafkaError(
      'POLICY_VIOLATION',
      `${SESSIONS_MAX} users have a console session; end some, or shorten security.console.sessionLifetimeMs`,
    );
  return largest.reduce((oldest, each) => (each.createdAtMs < oldest.createdAtMs ? each : oldest));
}

/** The security layer's check of whether a session's credential has ended. */
export type RevocationCheck = (image: MetadataImage, session: ConsoleSession) => boolean;

/** Removes the sessions that nodes already reject. That also closes the idle connections of an expired one. */
export function removeEndedSessions(
  image: MetadataImage,
  wallMs: number,
  isRevoked?: RevocationCheck,
  dateOf = asStored,
): Draft {
  const draft = new Draft(image);
  // A session that was created in the future must not outlast its lifetime.
  const endMsOf = (session: ConsoleSession) =>
    session.expiresAtMs - Math.max(0, session.createdAtMs - dateOf(session, session.createdAtMs));
  const ended = [...image.consoleSessions.values()].filter(
    (session) => endMsOf(session) <= wallMs || isRevoked?.(image, session),
  );
  draft.pushAll(ended.map(({ username }) => ({ type: 'RemoveConsoleSession', username })));
  return draft;
}
