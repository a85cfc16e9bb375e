import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int64, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

const since = FEATURE_LEVEL.sessions;

/** The wall-clock time at which an operator last ended the sessions of each principal, by `sessionEndKey`. */
export const sessionEnds = section({
  empty: { sessionEnds: persistentMap() as PersistentMap<string, number> },
  records: {
    SessionEnd: { id: 220, since, fields: struct({ key: string(), atMs: int64() }) },
    RemoveSessionEnd: { id: 221, since, fields: struct({ key: string() }) },
  },
  apply: {
    SessionEnd: ({ sessionEnds }, { key, atMs }) => ({ sessionEnds: sessionEnds.set(key, atMs) }),
    RemoveSessionEnd: ({ sessionEnds }, { key }) => ({ sessionEnds: sessionEnds.delete(key) }),
  },
  *recordsOf({ sessionEnds }) {
    for (const [key, atMs] of inOrder(sessionEnds)) yield { type: 'SessionEnd', key, atMs };
  },
});
