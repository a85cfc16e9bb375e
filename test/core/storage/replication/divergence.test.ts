import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import {
  findDivergence,
  mustStartOver,
  truncationOffset,
} from '../../../../src/core/storage/replication/divergence.ts';
import {
  type FetchedPartition,
  PartitionFollowerCore,
} from '../../../../src/core/storage/replication/partition-follower-core.ts';
import { ModelLog } from './support/model-log.ts';

/** Fetches until the follower's log matches the leader's. Returns the number of fetches. */
function converge(leader: ModelLog, follower: ModelLog): number {
  for (let fetches = 1; fetches <= 20; fetches++) {
    const fetchOffset = follower.logEndOffset;
    const diverging = findDivergence(leader, fetchOffset, follower.latestEpoch);
    const { logStartOffset } = leader;
    if (diverging) follower.truncateTo(truncationOffset(follower, diverging));
    else if (mustStartOver(leader, fetchOffset, follower.latestEpoch))
      follower.resetTo(logStartOffset, leader.epochAt(logStartOffset - 1));
    else follower.append(...leader.from(fetchOffset));
    if (!diverging && follower.logEndOffset === leader.logEndOffset) return fetches;
  }
  throw new Error('no convergence');
}

const values = (log: ModelLog) => log.records.map(({ value }) => value);

describe('truncation by leader epoch', () => {
  test('KIP-101, scenario 1: a restarted follower keeps the records above its high watermark', () => {
    // Follower A restarts with records m1 and m2 and a high watermark of 1. Truncating to the high watermark
    // would lose m2 if leader B then failed and A took over.
    const a = new ModelLog().write(0, 1, 2);
    a.highWatermark = 1;
    const b = new ModelLog().write(0, 1, 2);
    expect(converge(b, a)).toBe(1);
    expect(values(a)).toEqual([1, 2]);
  });

  test('KIP-101, scenario 2: the same offset written in two epochs after a power loss', () => {
    const a = new ModelLog().write(0, 1, 2);
    const b = new ModelLog().write(0, 1).write(1, 3);
    expect(converge(b, a)).toBe(2);
    expect(values(a)).toEqual([1, 3]);
  });

  test('KIP-279: rapid failovers leave each replica with epochs that the other lacks', () => {
    const a = new ModelLog().write(1, 10, 11).write(3, 12, 13);
    const b = new ModelLog().write(1, 10).write(2, 20, 21, 22);
    expect(converge(b, a)).toBeLessThanOrEqual(3);
    expect(values(a)).toEqual(values(b));
  });

  test('2 to 4 elections with 0 or 1 records each converge within 3 fetches', async () => {
    // In each epoch, replica 0 or 1 is the leader and writes at most one record, which is not replicated.
    const election = fc.record({
      leads: fc.integer({ min: 0, max: 1 }),
      records: fc.integer({ min: 0, max: 1 }),
    });
    await fc.assert(
      fc.property(fc.array(election, { minLength: 2, maxLength: 4 }), (elections) => {
        const logs = [new ModelLog().write(0, -1), new ModelLog().write(0, -1)] as const;
        elections.forEach(({ leads, records }, index) => {
          if (records > 0) logs[leads as 0 | 1].write(index + 1, index);
        });
        const leader = logs[elections.at(-1)?.leads as 0 | 1];
        const follower = leader === logs[0] ? logs[1] : logs[0];
        expect(converge(leader, follower)).toBeLessThanOrEqual(3);
        expect(follower.records).toEqual(leader.records);
      }),
    );
  });

  test('any two logs of one epoch lineage converge to the leader, and never lose a common prefix', async () => {
    const runs = fc.array(fc.tuple(fc.integer({ min: 0, max: 2 }), fc.integer({ min: 0, max: 3 })), {
      maxLength: 8,
    });
    await fc.assert(
      fc.property(runs, fc.nat(5), (history, logStart) => {
        const logs = [new ModelLog(), new ModelLog()] as const;
        let next = 0;
        // In each epoch, either replica 0 or 1 writes alone, or (case 2) the logs converge and both get the
        // records.
        history.forEach(([who, count], epoch) => {
          if (who === 2) converge(logs[0], logs[1]);
          const written = Array.from({ length: count }, () => next++);
          if (who === 2) for (const log of logs) log.write(epoch, ...written);
          else logs[who as 0 | 1].write(epoch, ...written);
        });
        const [leader, follower] = logs;
        let common = 0;
        while (leader.at(common) && leader.at(common)?.value === follower.at(common)?.value) common++;
        const start = Math.min(logStart, leader.logEndOffset);
        const whole = [...leader.records];
        leader.deleteBefore(start);
        converge(leader, follower);
        // The follower must keep no divergent records, even below the leader's log start.
        expect(follower.records).toEqual(whole.slice(follower.logStartOffset));
        if (start <= common) expect(follower.logStartOffset).toBe(0);
      }),
    );
  });

  test('a follower that does not know its last epoch restarts its log', () => {
    const leader = new ModelLog().write(0, 1).write(1, 2, 3);
    expect(mustStartOver(leader, 0, -1)).toBe(false);
    leader.deleteBefore(2);
    expect(mustStartOver(leader, 2, -1)).toBe(true);
    expect(mustStartOver(leader, 2, 1)).toBe(false);
    // The follower restarted its log at the log start of an earlier leader.
    expect(mustStartOver(leader, 3, -1)).toBe(true);
    expect(mustStartOver(leader, 3, 1)).toBe(false);
  });

  test('a leader with an empty log or only newer epochs reports divergence at its log start', () => {
    const empty = new ModelLog();
    empty.resetTo(5);
    expect(findDivergence(empty, 9, 3)).toEqual({ epoch: 3, endOffset: 5 });
    expect(findDivergence(empty, 5, 3)).toBeUndefined();
    empty.write(7, 1, 2);
    expect(findDivergence(empty, 9, 3)).toEqual({ epoch: 3, endOffset: 5 });
    // If the fetcher's epoch is newer than all of the leader's, the leader returns its own latest epoch.
    expect(findDivergence(empty, 9, 8)).toEqual({ epoch: 7, endOffset: 7 });
  });
});

describe('follower', () => {
  const response = (fields: Partial<FetchedPartition>): FetchedPartition => ({
    partitionIndex: 0,
    errorCode: ERROR_CODE.NONE,
    highWatermark: 0,
    lastStableOffset: 0,
    logStartOffset: 0,
    divergingEpoch: { epoch: -1, endOffset: -1 },
    currentLeader: { leaderId: -1, leaderEpoch: -1 },
    preferredReadReplica: -1,
    records: [],
    ...fields,
  });
  const setUp = () => {
    const log = new ModelLog().write(1, 1, 2, 3);
    const follower = new PartitionFollowerCore(9, 2, log);
    return { log, follower, requested: follower.position() };
  };

  test('ignores the records and high watermark of a diverging response (KAFKA-14704)', () => {
    const { log, follower, requested } = setUp();
    const reply = response({
      divergingEpoch: { epoch: 1, endOffset: 2 },
      highWatermark: 3,
      records: [new Uint8Array(1)],
    });
    expect(follower.onResponse(requested, reply)).toEqual({ kind: 'truncate', offset: 2 });
    expect(log.highWatermark).toBe(0);
  });

  test('drops a response if the leader epoch, log end offset or last epoch has changed since the request', () => {
    const { log, follower, requested } = setUp();
    expect(follower.onResponse({ ...requested, currentLeaderEpoch: 1 }, response({})).kind).toBe('drop');
    expect(follower.onResponse({ ...requested, fetchOffset: 2 }, response({})).kind).toBe('drop');
    log.truncateTo(2);
    log.write(2, 9);
    expect(follower.onResponse(requested, response({})).kind).toBe('drop');
  });

  test('resets its log only if the leader has no records that continue it', () => {
    const { follower, requested } = setUp();
    const outOfRange = (logStartOffset: number) =>
      follower.onResponse(requested, response({ errorCode: ERROR_CODE.OFFSET_OUT_OF_RANGE, logStartOffset }));
    expect(outOfRange(7)).toEqual({ kind: 'reset', offset: 7, epochBefore: -1 });
    // The follower's log ends at the leader's log start, so the logs have no record in common.
    expect(outOfRange(3)).toMatchObject({ kind: 'reset', offset: 3 });
    expect(outOfRange(2).kind).toBe('backOff');
    expect(outOfRange(-1).kind).toBe('backOff');
  });

  test('the high watermark never decreases or passes the log end, and the log start never passes it', () => {
    const { log, follower } = setUp();
    const ahead = response({ highWatermark: 50, logStartOffset: 40 });
    expect(follower.progressAfterAppend(ahead)).toEqual({ highWatermark: 3, logStartOffset: 3 });
    log.highWatermark = 2;
    const behind = response({ highWatermark: 1, logStartOffset: 0 });
    expect(follower.progressAfterAppend(behind)).toEqual({ highWatermark: 2, logStartOffset: 0 });
  });
});
