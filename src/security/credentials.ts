/** Decides from the metadata whether the credential of a session is still valid. */

import type { MetadataImage } from '../cluster/metadata/image.ts';
import { credentialKey, passwordsOf } from '../cluster/metadata/sections/scram-credentials.ts';
import { type Principal, principalText } from './principal.ts';

/** True if no credential can have ended between two images. */
export const hasSameCredentials = (a: MetadataImage, b: MetadataImage): boolean =>
  a.scramCredentials === b.scramCredentials && a.sessionEnds === b.sessionEnds;

/** Returns when an operator last ended the sessions of a principal or of its whole namespace, or 0. */
export const lastEndMs = ({ sessionEnds }: MetadataImage, principal: Principal): number =>
  Math.max(sessionEnds.get(principalText(principal)) ?? 0, sessionEnds.get(`${principal.type}:*`) ?? 0);

/**
 * Returns why a principal's credential is no longer valid, if it is not.
 *
 * @param knownEndMs For an open session, the result of `lastEndMs` when it began. No clocks are compared for it.
 */
export function endOf(
  image: MetadataImage,
  principal: Principal,
  knownEndMs = Number.POSITIVE_INFINITY,
): string | undefined {
  const { password, issuedAtMs = Number.POSITIVE_INFINITY } = principal.credential ?? {};
  if (password) {
    const stored = image.scramCredentials.get(
      credentialKey({ user: principal.name, mechanism: password.mechanism }),
    );
    if (!stored) return 'the user was removed';
    if (!passwordsOf(stored).some(({ passwordId = 0 }) => passwordId === password.id))
      return 'the password was revoked';
  }
  const endMs = lastEndMs(image, principal);
  if (endMs > knownEndMs) return 'an operator ended the session';
  return endMs > 0 && issuedAtMs <= endMs
    ? 'the credential was issued before an operator ended the sessions of its user'
    : undefined;
}
