/** Handles EndSessions, and stores the ends of a backup or of a standby's source. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { isNamespace, type SessionEnd, sessionEndKey } from '../../metadata/session-end-keys.ts';
import { type Decision, Draft } from '../draft.ts';

const PRINCIPALS_MAX = 10_000;
/** Forgetting an end makes earlier tokens valid again, so it happens only to make room, and not before this age. */
const KEPT_DAYS_MIN = 30;
/** An end in the future rejects new tokens until then, so the clock of another cluster is trusted only this far. */
const CLOCK_SKEW_MS_MAX = 30_000;

export function endSessions(
  image: MetadataImage,
  principal: string,
  wallMs: number,
): Decision<{ atMs: number }> {
  requireLevel(image, FEATURE_LEVEL.sessions, 'ending sessions requires');
  const draft = new Draft(image);
  const key = sessionEndKey(principal);
  // One wildcard for each issuer always fits.
  if (!isNamespace(key)) makeRoom(draft, key, PRINCIPALS_MAX, wallMs);
  // Nodes notice an end by a later time than they knew, and the clock of an earlier controller may have been ahead.
  const atMs = [...image.sessionEnds.values()].reduce(
    (latest, each) => Math.max(latest, each + 1),
    Math.floor(wallMs),
  );
  draft.push({ type: 'SessionEnd', key, atMs });
  return { draft, reply: () => ({ atMs }) };
}

/** Stores an end from another cluster, unless this one has a later end. @throws KafkaError */
export function copySessionEnd(draft: Draft, end: SessionEnd, wallMs: number): void {
  requireLevel(draft.image, FEATURE_LEVEL.sessions, 'copying ended sessions requires');
  const atMs = Math.min(end.atMs, Math.floor(wallMs) + CLOCK_SKEW_MS_MAX);
  if (atMs <= (draft.image.sessionEnds.get(end.key) ?? 0)) return;
  // The other cluster may be at its limit, and this one has its own ends.
  makeRoom(draft, end.key, 2 * PRINCIPALS_MAX, wallMs);
  draft.push({ type: 'SessionEnd', key: end.key, atMs });
}

function makeRoom(draft: Draft, key: string, countMax: number, wallMs: number): void {
  const { sessionEnds } = draft.image;
  if (sessionEnds.size < countMax || sessionEnds.has(key)) return;
  const [oldest, endMs] = [...sessionEnds].reduce((a, b) =>
    b[1] < a[1] || (b[1] === a[1] && b[0] < a[0]) ? b : a,
  );
  if (wallMs - endMs < KEPT_DAYS_MIN * 86_400_000)
    throw new KafkaError(
      'POLICY_VIOLATION',
      `the sessions of ${countMax} principals were ended within ${KEPT_DAYS_MIN} days; end those of a whole issuer, as User@ISSUER:*`,
    );
  draft.push({ type: 'RemoveSessionEnd', key: oldest });
}
