import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int64, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

const since = FEATURE_LEVEL.sessions;

/** The wall-clock time at which an operator last ended the sessions of each principal. */
export const sessionEnds = section({
  empty: { sessionEnds: persistentMap() as PersistentMap<string, number> },
  records: {
    SessionEnd: { id: 220, since, fields: struct({ principal: string(), atMs: int64() }) },
    RemoveSessionEnd: { id: 221, since, fields: struct({ principal: string() }) },
  },
  apply: {
    SessionEnd: ({ sessionEnds }, { principal, atMs }) => ({ sessionEnds: sessionEnds.set(principal, atMs) }),
    RemoveSessionEnd: ({ sessionEnds }, { principal }) => ({ sessionEnds: sessionEnds.delete(principal) }),
  },
  *recordsOf({ sessionEnds }) {
    for (const [principal, atMs] of inOrder(sessionEnds)) yield { type: 'SessionEnd', principal, atMs };
  },
});
