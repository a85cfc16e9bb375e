import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int64, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { section } from '../section.ts';

const since = FEATURE_LEVEL.sessions;

/**
 * Records that an operator ended the sessions of a principal, by `sessionEndKey`. An end has a time, with which `iat`
 * is compared, and a sequence number, by which an open session notices a later end without any clock.
 */
export const sessionEnds = section({
  empty: {
    /** The wall-clock time of the last end. */
    sessionEnds: persistentMap() as PersistentMap<string, number>,
    /** Below feature level 25, ends had no sequence number. Read it with `endSequenceOf`. */
    sessionEndSequences: persistentMap() as PersistentMap<string, number>,
    /** The `futureMs` of the ends that have one. */
    futureSessionEnds: persistentMap() as PersistentMap<string, number>,
    /** The highest sequence number. A snapshot need not store it, because an end is removed only for a newer one. */
    lastEndSequence: 0,
  },
  records: {
    SessionEnd: {
      id: 220,
      since,
      fields: struct({
        key: string(),
        atMs: int64(),
        sequence: int64().optional().sinceProtocol(FEATURE_LEVEL.agreedTime),
        /** The original time of an end that was moved to the present. It applies again once it has come. */
        futureMs: int64().optional().sinceProtocol(FEATURE_LEVEL.agreedTime),
      }),
    },
    RemoveSessionEnd: { id: 221, since, fields: struct({ key: string() }) },
  },
  apply: {
    SessionEnd: (
      { sessionEnds, sessionEndSequences, futureSessionEnds, lastEndSequence },
      { key, atMs, sequence, futureMs },
    ) => ({
      futureSessionEnds: futureMs ? futureSessionEnds.set(key, futureMs) : futureSessionEnds.delete(key),
      lastEndSequence: Math.max(lastEndSequence, sequence || atMs),
      sessionEnds: sessionEnds.set(key, atMs),
      sessionEndSequences: sequence ? sessionEndSequences.set(key, sequence) : sessionEndSequences,
    }),
    RemoveSessionEnd: ({ sessionEnds, sessionEndSequences, futureSessionEnds }, { key }) => ({
      futureSessionEnds: futureSessionEnds.delete(key),
      sessionEnds: sessionEnds.delete(key),
      sessionEndSequences: sessionEndSequences.delete(key),
    }),
  },
  *recordsOf({ sessionEnds, sessionEndSequences, futureSessionEnds }) {
    for (const [key, atMs] of inOrder(sessionEnds)) {
      const sequence = sessionEndSequences.get(key);
      const futureMs = futureSessionEnds.get(key);
      yield {
        type: 'SessionEnd',
        key,
        atMs,
        ...(sequence !== undefined && { sequence }),
        ...(futureMs !== undefined && { futureMs }),
      };
    }
  },
});

/** Returns the sequence number of the last end under a key, or 0. An end without one is ordered by its time. */
export const endSequenceOf = (image: typeof sessionEnds.empty, key: string): number =>
  image.sessionEndSequences.get(key) ?? image.sessionEnds.get(key) ?? 0;
