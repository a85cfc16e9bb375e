/** Handles EndSessions. */

import { KafkaError } from '../../protocol/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { inOrder } from '../metadata/in-order.ts';
import { type Decision, Draft } from './draft.ts';

const PRINCIPALS_MAX = 10_000;
/** Forgetting an end makes earlier tokens valid again, so it happens only to make room, and not before this age. */
const KEPT_DAYS_MIN = 30;

export function endSessions(
  image: MetadataImage,
  principal: string,
  wallMs: number,
): Decision<{ atMs: number }> {
  requireLevel(image, FEATURE_LEVEL.sessions, 'ending sessions requires');
  const { sessionEnds } = image;
  const draft = new Draft(image);
  // One wildcard for each issuer always fits.
  if (sessionEnds.size >= PRINCIPALS_MAX && !sessionEnds.has(principal) && !/^[^:]+:\*$/.test(principal)) {
    const [oldest, endMs] = inOrder(sessionEnds).reduce((a, b) => (b[1] < a[1] ? b : a));
    if (wallMs - endMs < KEPT_DAYS_MIN * 86_400_000)
      throw new KafkaError(
        'POLICY_VIOLATION',
        `the sessions of ${PRINCIPALS_MAX} principals were ended within ${KEPT_DAYS_MIN} days; end those of a whole issuer, as User@ISSUER:*`,
      );
    draft.push({ type: 'RemoveSessionEnd', principal: oldest });
  }
  // Nodes notice an end by a later time than they knew, and the clock of an earlier controller may have been ahead.
  const atMs = [...sessionEnds.values()].reduce(
    (latest, each) => Math.max(latest, each + 1),
    Math.floor(wallMs),
  );
  draft.push({ type: 'SessionEnd', principal, atMs });
  return { draft, reply: () => ({ atMs }) };
}
