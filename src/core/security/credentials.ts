/** Decides from the metadata whether the credential of a session is still valid. */

import type { MetadataImage } from '../cluster/metadata/image.ts';
import type { ConsoleSession } from '../cluster/metadata/sections/console-sessions.ts';
import { credentialKey, passwordsOf } from '../cluster/metadata/sections/scram-credentials.ts';
import { endSequenceOf } from '../cluster/metadata/sections/session-ends.ts';
import { sessionEndKey } from '../cluster/metadata/session-end-keys.ts';
import { isEqual } from '../protocol/access/scram.ts';
import { type Principal, parsePrincipal, sessionNamesOf, USER } from './principal.ts';

/** True if no credential can have ended between two images. */
export const hasSameCredentials = (a: MetadataImage, b: MetadataImage): boolean =>
  a.scramCredentials === b.scramCredentials &&
  a.sessionEnds === b.sessionEnds &&
  a.lastEndSequence === b.lastEndSequence &&
  a.consoleSessions === b.consoleSessions;

/** Returns when an operator last ended the sessions of a principal or of its whole namespace, or 0. */
export const lastEndMs = ({ sessionEnds }: MetadataImage, principal: Principal): number =>
  sessionEnds.size === 0
    ? 0
    : Math.max(...sessionNamesOf(principal).map((name) => sessionEnds.get(sessionEndKey(name)) ?? 0));

/** Returns the sequence number of that end, or 0. */
export const lastEndSequence = (image: MetadataImage, principal: Principal): number =>
  image.sessionEnds.size === 0
    ? 0
    : Math.max(...sessionNamesOf(principal).map((name) => endSequenceOf(image, sessionEndKey(name))));

/** Returns the principal as which a console session acts. */
export const consolePrincipal = ({ username, principal, groups, password }: ConsoleSession): Principal => ({
  ...parsePrincipal(principal),
  ...(groups.length > 0 && { groups }),
  // Without claims, the name would count as the claim `sub`, which the token may have set differently.
  ...(!password && { claims: new Map() }),
  credential: { kind: 'console', consoleSession: username, ...(password && { password }) },
});

export const isSessionRevoked = (image: MetadataImage, session: ConsoleSession): boolean =>
  endOf(image, consolePrincipal(session)) !== undefined;

/**
 * Returns why a principal's credential is no longer valid, if it is not.
 *
 * @param knownSequence For an open session, the result of `lastEndSequence` when it began. No clocks are compared for it.
 */
export function endOf(
  image: MetadataImage,
  principal: Principal,
  knownSequence = Number.POSITIVE_INFINITY,
): string | undefined {
  const { kind, password, consoleSession, issuedAtMs } = principal.credential ?? {};
  const issued = consoleSession === undefined ? undefined : image.consoleSessions.get(consoleSession);
  if (password) {
    const stored = image.scramCredentials.get(
      credentialKey({ user: principal.name, mechanism: password.mechanism }),
    );
    if (!stored) return 'the user was removed';
    if (!passwordsOf(stored).some(({ passwordId = 0 }) => passwordId === password.id))
      return 'the password was revoked';
    // Without the edition, a new password keeps the id, for the sake of open connections. A stored login must end.
    const usedKey = issued?.password?.storedKey;
    if (usedKey && !passwordsOf(stored).some(({ storedKey }) => isEqual(storedKey, usedKey)))
      return 'the password was replaced';
  }
  if (consoleSession !== undefined && !issued) return 'the console session has ended';
  // A console session stores its sequence number as `knownEndMs`, because ends were once ordered by their time.
  if (lastEndSequence(image, principal) > (issued?.knownEndMs ?? knownSequence))
    return 'an operator ended the session';
  const endMs = lastEndMs(image, principal);
  if (endMs === 0) return undefined;
  // Without the edition, an issuer may never send `iat`, and one end would lock its user out permanently.
  if (kind === 'token' && issuedAtMs === undefined && principal.type !== USER)
    return 'an operator has ended the sessions of this user, so its tokens require the claim iat';
  return issuedAtMs !== undefined && issuedAtMs <= endMs
    ? 'the credential was issued before an operator ended the sessions of its user'
    : undefined;
}
