import { describe, expect, it } from 'vitest';
import { ERROR_CODE } from '../../../../../src/core/protocol/errors/errors.ts';
import type {
  FetchPlan,
  FetchSessionCache,
} from '../../../../../src/core/server/apis/fetch-sessions/cache.ts';
import { type Fetched, fetched, namesIn, newCache, request } from './support.ts';

function begun(result: ReturnType<FetchSessionCache['begin']>): FetchPlan {
  if (typeof result === 'string') throw new Error(result);
  return result;
}

/** Opens a session for these partitions. Returns its id, or 0 if there is no room. */
function open(cache: FetchSessionCache, partitions: readonly string[], nowMs = 0): number {
  const { topics, toResponse } = begun(cache.begin(request(0, 0, partitions), false, nowMs));
  return toResponse(fetched(topics)).sessionId ?? 0;
}

/** Sends an incremental fetch. Returns the partitions that were read and those in the response. */
function next(
  cache: FetchSessionCache,
  asked: ReturnType<typeof request>,
  read?: (name: string) => Partial<Fetched>,
) {
  const { topics, toResponse } = begun(cache.begin(asked, false, 0));
  const response = toResponse(fetched(topics, read));
  return { read: namesIn(topics), told: namesIn(response.responses), sessionId: response.sessionId };
}

describe('A fetch session', () => {
  it('reads all of its partitions and returns only changes', () => {
    const cache = newCache();
    const id = open(cache, ['a/0', 'a/1', 'b/0']);
    expect(next(cache, request(id, 1, []))).toEqual({ read: ['a/0', 'a/1', 'b/0'], told: [], sessionId: id });
    const grown = (name: string) => (name === 'a/1' ? { highWatermark: 5 } : {});
    expect(next(cache, request(id, 2, []), grown).told).toEqual(['a/1']);
    expect(next(cache, request(id, 3, []), grown).told).toEqual([]);
  });

  it.each([
    ['records', { records: [new Uint8Array(1)] }],
    ['an error', { errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER }],
    ['a replica to read from', { preferredReadReplica: 2 }],
    ['the point where the logs diverge', { divergingEpoch: { epoch: 1, endOffset: 2 } }],
  ])('reports %s in every response', (_, news) => {
    const cache = newCache();
    const id = open(cache, ['a/0', 'a/1']);
    const read = (name: string) => (name === 'a/0' ? news : {});
    expect(next(cache, request(id, 1, []), read).told).toEqual(['a/0']);
    expect(next(cache, request(id, 2, []), read).told).toEqual(['a/0']);
  });

  it('reports that an error has cleared', () => {
    const cache = newCache();
    const id = open(cache, ['a/0']);
    next(cache, request(id, 1, []), () => ({ errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER }));
    expect(next(cache, request(id, 2, [])).told).toEqual(['a/0']);
    expect(next(cache, request(id, 3, [])).told).toEqual([]);
  });

  it('adds and removes partitions, and closes when none remain', () => {
    const cache = newCache();
    const id = open(cache, ['a/0', 'a/1']);
    const changed = next(cache, request(id, 1, ['b/0'], ['a/0']));
    expect(changed).toEqual({ read: ['a/1', 'b/0'], told: ['b/0'], sessionId: id });
    expect(next(cache, request(id, 2, [], ['a/1', 'b/0']))).toEqual({ read: [], told: [], sessionId: 0 });
    expect(cache.begin(request(id, 3, []), false, 0)).toBe('FETCH_SESSION_ID_NOT_FOUND');
  });

  it('moves partitions that returned records to the end', () => {
    const cache = newCache();
    const id = open(cache, ['a/0', 'a/1', 'a/2']);
    const records = [new Uint8Array(1)];
    next(cache, request(id, 1, []), (name) => (name === 'a/0' ? { records } : {}));
    expect(next(cache, request(id, 2, [])).read).toEqual(['a/1', 'a/2', 'a/0']);
  });

  it('requires a matching id, epoch and use of topic ids', () => {
    const cache = newCache();
    const id = open(cache, ['a/0']);
    expect(cache.begin(request(id + 1, 1, []), false, 0)).toBe('FETCH_SESSION_ID_NOT_FOUND');
    expect(cache.begin(request(id, 2, []), false, 0)).toBe('INVALID_FETCH_SESSION_EPOCH');
    expect(cache.begin(request(id, 1, []), true, 0)).toBe('FETCH_SESSION_TOPIC_ID_ERROR');
    expect(next(cache, request(id, 1, [])).sessionId).toBe(id);
  });

  it('fails a fetch that was overtaken by the next one', () => {
    const cache = newCache();
    const id = open(cache, ['a/0']);
    const { topics, toResponse } = begun(cache.begin(request(id, 1, []), false, 0));
    next(cache, request(id, 2, []));
    expect(toResponse(fetched(topics))).toMatchObject({
      errorCode: ERROR_CODE.INVALID_FETCH_SESSION_EPOCH,
      sessionId: id,
    });
  });

  it.each([0, -1])('is closed by a full fetch with its id and epoch %i', (epoch) => {
    const cache = newCache();
    const id = open(cache, ['a/0']);
    const { topics, toResponse } = begun(cache.begin(request(id, epoch, ['a/0']), false, 0));
    const { sessionId = 0 } = toResponse(fetched(topics));
    expect(sessionId > 0).toBe(epoch === 0);
    expect(cache.begin(request(id, 1, []), false, 0)).toBe('FETCH_SESSION_ID_NOT_FOUND');
  });
});

describe('The sessions of a node', () => {
  const MINUTE_MS = 60_000;

  it('can be evicted after two idle minutes', () => {
    const cache = newCache({ sessionsMax: 2 });
    const idle = open(cache, ['a/0', 'a/1']);
    const busy = open(cache, ['a/0', 'a/1']);
    begun(cache.begin(request(busy, 1, []), false, MINUTE_MS));
    expect(open(cache, ['b/0'], 2 * MINUTE_MS)).toBe(0);
    expect(open(cache, ['b/0'], 2 * MINUTE_MS + 1)).toBeGreaterThan(0);
    expect(cache.begin(request(idle, 1, []), false, 0)).toBe('FETCH_SESSION_ID_NOT_FOUND');
    expect(typeof cache.begin(request(busy, 2, []), false, 0)).toBe('object');
  });

  it('are evicted by larger ones, unless they are new', () => {
    const cache = newCache({ sessionsMax: 2 });
    const small = open(cache, ['a/0', 'a/1']);
    const large = open(cache, ['a/0', 'a/1', 'a/2']);
    const [nowMs, lately] = [3 * MINUTE_MS, 2 * MINUTE_MS];
    for (const id of [small, large]) begun(cache.begin(request(id, 1, []), false, lately));
    expect(open(cache, ['b/0', 'b/1', 'b/2'], lately)).toBe(0);
    expect(open(cache, ['b/0', 'b/1'], nowMs)).toBe(0);
    expect(open(cache, ['b/0', 'b/1', 'b/2'], nowMs)).toBeGreaterThan(0);
    expect(cache.begin(request(small, 2, []), false, nowMs)).toBe('FETCH_SESSION_ID_NOT_FOUND');
    expect(typeof cache.begin(request(large, 2, []), false, nowMs)).toBe('object');
  });

  it('have a limit on their total partitions', () => {
    const cache = newCache({ sessionPartitionsMax: 3 });
    const id = open(cache, ['a/0', 'a/1']);
    expect(open(cache, ['b/0', 'b/1'])).toBe(0);
    expect(open(cache, ['b/0'])).toBeGreaterThan(0);
    // The response has no session id, so the client starts a new session.
    expect(next(cache, request(id, 1, ['a/2']))).toMatchObject({ read: ['a/0', 'a/1', 'a/2'], sessionId: 0 });
    expect(open(cache, ['b/0', 'b/1'])).toBeGreaterThan(0);
  });

  it('have unique ids', () => {
    const cache = newCache();
    const ids = Array.from({ length: 100 }, () => open(cache, ['a/0']));
    expect(new Set(ids).size).toBe(100);
    expect(ids.every((id) => id > 0)).toBe(true);
  });
});

it('lets no other principal use or end a session', () => {
  const cache = newCache();
  const id = open(cache, ['a/0']);
  expect(cache.begin(request(id, 1, []), false, 0, 'User:mallory')).toBe('FETCH_SESSION_ID_NOT_FOUND');
  cache.begin(request(id, -1, []), false, 0, 'User:mallory');
  expect(next(cache, request(id, 1, [])).read).toEqual(['a/0']);
});
