/** Handles EndSessions, stores the ends of a backup or of a standby's source, and corrects ends in the future. */

import { CLOCK_TOLERANCE_MS, PLAUSIBLE_MS_MIN } from '../../../platform/time/stored-dates.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { endSequenceOf } from '../../metadata/sections/session-ends.ts';
import { isNamespace, type SessionEnd, sessionEndKey } from '../../metadata/session-end-keys.ts';
import { type Decision, Draft } from '../draft.ts';

const PRINCIPALS_MAX = 10_000;
/** Forgetting an end makes earlier tokens valid again, so it happens only to make room, and not before this age. */
const KEPT_DAYS_MIN = 30;
/** An end in the future rejects new tokens until then, so the clock of another cluster is trusted only this far. */
const CLOCK_SKEW_MS_MAX = 30_000;
/** This many records fit into one entry of the metadata log. */
const CORRECTIONS_MAX = 2_000;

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
  const atMs = hasSequences(image)
    ? timeAfter(image.sessionEnds.get(key) ?? 0, wallMs)
    : orderingTime(image, principal, wallMs);
  pushEnd(draft, { key, atMs });
  return { draft, reply: () => ({ atMs }) };
}

/** Stores an end from another cluster, unless this one has a later end. @throws KafkaError */
export function copySessionEnd(draft: Draft, end: SessionEnd, wallMs: number): void {
  requireLevel(draft.image, FEATURE_LEVEL.sessions, 'copying ended sessions requires');
  const atMs = Math.min(end.atMs, Math.floor(wallMs) + CLOCK_SKEW_MS_MAX);
  const ownMs = draft.image.sessionEnds.get(end.key) ?? 0;
  if (atMs <= ownMs && !(hasSequences(draft.image) && isInFuture(ownMs, wallMs))) return;
  // The other cluster may be at its limit, and this one has its own ends.
  makeRoom(draft, end.key, 2 * PRINCIPALS_MAX, wallMs);
  pushEnd(draft, {
    key: end.key,
    atMs: isInFuture(ownMs, wallMs) ? Math.max(atMs, Math.floor(wallMs)) : atMs,
  });
}

/**
 * Moves the ends that a wrong clock has dated in the future to the present, so that new tokens are accepted again. The
 * present may be the wrong time instead, so an end gets its original time back once that has come. It keeps its
 * sequence number, so it ends no further session.
 */
export function correctSessionEnds(image: MetadataImage, wallMs: number, isTimeAgreed: boolean): Draft {
  const draft = new Draft(image);
  if (!hasSequences(image)) return draft;
  const changes = [...image.sessionEnds].flatMap(([key, atMs]) => {
    const futureMs = image.futureSessionEnds.get(key) ?? 0;
    if (isTimeAgreed && isInFuture(atMs, wallMs))
      return { key, atMs: Math.floor(wallMs), futureMs: Math.max(atMs, futureMs) };
    return futureMs > 0 && futureMs <= wallMs ? { key, atMs: Math.max(atMs, futureMs), futureMs: 0 } : [];
  });
  for (const change of changes.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, CORRECTIONS_MAX))
    draft.push({ type: 'SessionEnd', ...change, sequence: endSequenceOf(image, change.key) });
  return draft;
}

const hasSequences = (image: MetadataImage): boolean => image.featureLevel >= FEATURE_LEVEL.agreedTime;

/** A clock that was never set must not move an end into the past, which would make revoked tokens valid again. */
const isInFuture = (atMs: number, wallMs: number): boolean =>
  atMs > wallMs + CLOCK_TOLERANCE_MS && wallMs >= PLAUSIBLE_MS_MIN;

/** A standby notices a repeated end by its later time. */
const timeAfter = (previousMs: number, wallMs: number): number =>
  Math.max(Math.floor(wallMs), isInFuture(previousMs, wallMs) ? 0 : previousMs + 1);

/** Without sequence numbers, an end must be later than every end that one of its sessions may know. */
function orderingTime({ sessionEnds }: MetadataImage, principal: string, wallMs: number): number {
  // A user of the default issuer has two names.
  const name = principal.slice(principal.indexOf(':') + 1);
  const ownKeys = [principal, `User:${name}`, `User@oauth:${name}`].map(sessionEndKey);
  let atMs = Math.floor(wallMs);
  for (const [other, otherMs] of sessionEnds)
    if (ownKeys.includes(other) || isNamespace(other) || isNamespace(principal))
      atMs = Math.max(atMs, otherMs + 1);
  return atMs;
}

function pushEnd(draft: Draft, end: SessionEnd): void {
  const { image } = draft;
  const futureMs = image.futureSessionEnds.get(end.key);
  draft.push({
    type: 'SessionEnd',
    ...end,
    ...(futureMs !== undefined && { futureMs }),
    ...(hasSequences(image) && { sequence: image.lastEndSequence + 1 }),
  });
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
