import { describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { PartitionLeaderCore } from '../../../../src/core/storage/replication/partition-leader-core.ts';
import { ModelLog } from './support/model-log.ts';
import { LIMITS } from './support/replication-sim.ts';

const ok = (leaderEpoch: number, isr: number[], partitionEpoch: number) => ({
  errorCode: ERROR_CODE.NONE,
  leaderEpoch,
  isr,
  partitionEpoch,
});
const rejected = (errorCode: number) => ({ errorCode, leaderEpoch: 0, isr: [], partitionEpoch: 0 });

/** Broker 1 leads epoch 5 with a log of 10 synced records of epoch 4. */
function lead(isr: number[], { minInSyncReplicas = 1, replicas = [1, 2, 3], highWatermark = 0 } = {}) {
  const log = new ModelLog().write(4, ...Array.from({ length: 10 }, (_, value) => value));
  log.highWatermark = highWatermark;
  const assignment = { replicas, isr, leaderEpoch: 5, partitionEpoch: 7, minInSyncReplicas };
  const leader = new PartitionLeaderCore(1, assignment, log, LIMITS, 0);
  const fetch = (brokerId: number, fetchOffset: number, nowMs = 0, brokerEpoch = 100) =>
    leader.onFollowerFetch({ brokerId, brokerEpoch, fetchOffset, logStartOffset: 0 }, nowMs);
  return { log, leader, assignment, fetch };
}

describe('high watermark', () => {
  test('is the lowest synced offset in the ISR, including the leader', () => {
    const { log, leader, fetch } = lead([1, 2, 3]);
    log.append({ epoch: 5, value: 10 });
    fetch(2, 11);
    expect(leader.highWatermark).toBe(0);
    fetch(3, 11);
    expect(leader.highWatermark).toBe(10);
    log.sync();
    expect(leader.onSynced(1)).toBe(true);
    expect(leader.highWatermark).toBe(11);
  });

  test('waits for every member to fetch in this leader epoch: a replica removed and re-added may be empty', () => {
    const { leader, fetch } = lead([1, 2]);
    expect(leader.highWatermark).toBe(0);
    fetch(2, 0);
    expect(leader.highWatermark).toBe(0);
    fetch(2, 4);
    expect(leader.highWatermark).toBe(4);
  });

  test('does not decrease when the offset of a follower does', () => {
    const { leader, fetch } = lead([1, 2]);
    fetch(2, 8);
    fetch(2, 3);
    expect(leader.highWatermark).toBe(8);
  });

  test('does not advance below min.insync.replicas, even with a pending ISR expansion (KIP-966)', () => {
    const { leader, fetch } = lead([1], { minInSyncReplicas: 2 });
    expect(leader.hasEnoughReplicas).toBe(false);
    fetch(2, 10);
    expect(leader.maximalIsr).toEqual(new Set([1, 2]));
    expect(leader.highWatermark).toBe(0);
    const proposal = leader.takeProposal(0);
    leader.onAlterOutcome(proposal?.id ?? 0, ok(5, [1, 2], 8), 0);
    expect(leader.highWatermark).toBe(10);
  });

  test('is not current before it reaches the start of the epoch (KIP-207)', () => {
    const { leader, fetch } = lead([1, 2], { highWatermark: 6 });
    expect(leader.isHighWatermarkCurrent).toBe(false);
    fetch(2, 9);
    expect(leader.isHighWatermarkCurrent).toBe(false);
    fetch(2, 10);
    expect(leader.isHighWatermarkCurrent).toBe(true);
  });

  test('waits briefly for a follower that is about to join the ISR, but not for a stalled one', () => {
    const { log, leader, fetch } = lead([1]);
    fetch(2, 10, 0);
    leader.onAlterOutcome(leader.takeProposal(0)?.id ?? 0, rejected(ERROR_CODE.INELIGIBLE_REPLICA), 0);
    log.write(5, 10);
    leader.onSynced(1);
    expect(leader.highWatermark).toBe(11);
    fetch(2, 11, 2_000);
    log.write(5, 11);
    const id = leader.takeProposal(2_000)?.id ?? 0;
    leader.onAlterOutcome(id, rejected(ERROR_CODE.INELIGIBLE_REPLICA), 2_000);
    expect(leader.highWatermark).toBe(12);
  });
});

describe('maximal ISR (KIP-497)', () => {
  test('a proposed member is in the maximal ISR immediately, even if the response is lost', () => {
    const { log, leader, fetch } = lead([1]);
    fetch(2, 10);
    const first = leader.takeProposal(0);
    expect(first?.isr).toEqual([
      { brokerId: 1, brokerEpoch: -1 },
      { brokerId: 2, brokerEpoch: 100 },
    ]);
    expect(leader.takeProposal(0)).toBeUndefined();
    log.write(5, 10, 11);
    leader.onSynced(1);
    expect(leader.highWatermark).toBe(10);
    expect(leader.onAlterOutcome(first?.id ?? 0, 'unknown', 1)).toBe('retry');
    leader.tick(60_000);
    expect(leader.highWatermark).toBe(10);
    expect(leader.takeProposal(60_000)?.isr.map(({ brokerId }) => brokerId)).toEqual([1, 2]);
  });

  test('a metadata update that arrives before the response completes the change (KAFKA-12686)', () => {
    const { leader, assignment, fetch } = lead([1]);
    fetch(2, 10);
    const proposal = leader.takeProposal(0);
    leader.update({ ...assignment, isr: [1, 2], partitionEpoch: 8 }, 0);
    expect(leader.isr).toEqual(new Set([1, 2]));
    fetch(3, 10);
    const next = leader.takeProposal(0);
    expect(next?.partitionEpoch).toBe(8);
    expect(leader.onAlterOutcome(proposal?.id ?? 0, ok(5, [1, 2], 8), 0)).toBe('stale');
    expect(leader.maximalIsr).toEqual(new Set([1, 2, 3]));
  });

  test('a metadata update that arrives after the response is ignored', () => {
    const { leader, assignment, fetch } = lead([1]);
    fetch(2, 10);
    expect(leader.onAlterOutcome(leader.takeProposal(0)?.id ?? 0, ok(5, [1, 2], 8), 0)).toBe('committed');
    fetch(3, 10);
    expect(leader.update({ ...assignment, isr: [1, 2], partitionEpoch: 8 }, 0)).toBe(false);
    expect(leader.maximalIsr).toEqual(new Set([1, 2, 3]));
  });

  test('a stale partition epoch keeps the maximal ISR and retries until new metadata arrives (KAFKA-13254)', () => {
    const { leader, assignment, fetch } = lead([1, 3]);
    fetch(2, 10);
    const id = leader.takeProposal(0)?.id ?? 0;
    expect(leader.onAlterOutcome(id, rejected(ERROR_CODE.INVALID_UPDATE_VERSION), 0)).toBe('retry');
    expect(leader.maximalIsr).toEqual(new Set([1, 2, 3]));
    expect(leader.hasDueProposal(100)).toBe(true);
    leader.update({ ...assignment, isr: [1], partitionEpoch: 8 }, 0);
    expect(leader.maximalIsr).toEqual(new Set([1]));
    expect(leader.hasDueProposal(100)).toBe(false);
  });

  test('an ineligible replica is rolled back and proposed again only after a backoff (KIP-841)', () => {
    const { leader, fetch } = lead([1]);
    fetch(2, 10, 0);
    const id = leader.takeProposal(0)?.id ?? 0;
    expect(leader.onAlterOutcome(id, rejected(ERROR_CODE.INELIGIBLE_REPLICA), 0)).toBe('rolledBack');
    expect(leader.maximalIsr).toEqual(new Set([1]));
    fetch(2, 10, 10);
    expect(leader.hasDueProposal(10)).toBe(false);
    fetch(2, 10, 1_001);
    expect(leader.hasDueProposal(1_001)).toBe(true);
  });

  test('an ineligible replica is proposed without a backoff after it restarts', () => {
    const { leader, fetch } = lead([1]);
    fetch(2, 10, 0);
    leader.onAlterOutcome(leader.takeProposal(0)?.id ?? 0, rejected(ERROR_CODE.INELIGIBLE_REPLICA), 0);
    fetch(2, 10, 10, 101);
    expect(leader.takeProposal(10)?.isr).toContainEqual({ brokerId: 2, brokerEpoch: 101 });
  });

  test('a rejection after a lost response bumps the partition epoch to fence the lost attempt', () => {
    const { log, leader, fetch } = lead([1]);
    fetch(2, 10);
    const id = leader.takeProposal(0)?.id ?? 0;
    leader.onAlterOutcome(id, 'unknown', 0);
    leader.takeProposal(100);
    expect(leader.onAlterOutcome(id, rejected(ERROR_CODE.INELIGIBLE_REPLICA), 100)).toBe('retry');
    log.write(5, 10);
    leader.onSynced(100);
    expect(leader.highWatermark).toBe(10);
    const cancel = leader.takeProposal(1_000);
    expect(cancel?.isr.map(({ brokerId }) => brokerId)).toEqual([1]);
    expect(leader.onAlterOutcome(id, ok(5, [1], 8), 1_000)).toBe('committed');
    expect(leader.maximalIsr).toEqual(new Set([1]));
    expect(leader.highWatermark).toBe(11);
  });

  test('a replica that restarts while it is proposed must catch up again to join (KIP-903)', () => {
    const { leader, fetch } = lead([1]);
    fetch(2, 10);
    leader.onAlterOutcome(leader.takeProposal(0)?.id ?? 0, 'unknown', 0);
    fetch(2, 3, 50, 101);
    expect(leader.takeProposal(100)?.isr).toContainEqual({ brokerId: 2, brokerEpoch: 100 });
  });

  test('a response from a later leader epoch does not shrink the maximal ISR', () => {
    const { leader, fetch } = lead([1]);
    fetch(2, 10);
    expect(leader.onAlterOutcome(leader.takeProposal(0)?.id ?? 0, ok(6, [1], 9), 0)).toBe('retry');
    expect(leader.maximalIsr).toEqual(new Set([1, 2]));
  });
});

describe('followers', () => {
  test('a fetch with a stale broker epoch is ignored (KIP-903)', () => {
    const { leader, fetch } = lead([1]);
    fetch(2, 3, 0, 101);
    expect(fetch(2, 10, 1, 100)).toBe('staleBrokerEpoch');
    expect(fetch(2, 10, 1, -1)).toBe('staleBrokerEpoch');
    expect(leader.hasDueProposal(1)).toBe(false);
  });

  test('fetches from unassigned brokers are ignored', () => {
    expect(lead([1]).fetch(9, 10)).toBe('notAReplica');
  });

  test('a follower joins only after reaching the high watermark and the start of the epoch', () => {
    const { leader, fetch } = lead([1], { highWatermark: 4 });
    fetch(2, 9);
    expect(leader.hasDueProposal(0)).toBe(false);
    fetch(2, 10);
    expect(leader.hasDueProposal(0)).toBe(true);
  });

  test('a member that lags for replica.lag.time.max.ms is removed, and the high watermark advances', () => {
    const { log, leader, fetch } = lead([1, 2, 3]);
    fetch(2, 10, 0);
    fetch(3, 10, 0);
    log.write(5, 10);
    leader.onSynced(5);
    fetch(2, 11, 10_000);
    leader.tick(10_000);
    expect(leader.hasDueProposal(10_000)).toBe(false);
    leader.tick(10_001);
    const proposal = leader.takeProposal(10_001);
    expect(proposal?.isr.map(({ brokerId }) => brokerId)).toEqual([1, 2]);
    expect(leader.highWatermark).toBe(10);
    leader.onAlterOutcome(proposal?.id ?? 0, ok(5, [1, 2], 8), 10_002);
    expect(leader.highWatermark).toBe(11);
  });

  test('a member that keeps up under steady load stays in the ISR without reaching the log end', () => {
    const { log, leader, fetch } = lead([1, 2]);
    for (let second = 1; second <= 60; second++) {
      const endBefore = log.logEndOffset;
      log.write(5, second);
      fetch(2, endBefore, second * 1_000);
      leader.tick(second * 1_000);
    }
    expect(leader.hasDueProposal(60_000)).toBe(false);
  });

  test('a member with a constant lag of a few fetches stays in the ISR', () => {
    const { log, leader, fetch } = lead([1, 2]);
    for (let second = 1; second <= 60; second++) {
      log.write(5, second);
      fetch(2, log.logEndOffset - 4, second * 1_000);
      leader.tick(second * 1_000);
    }
    expect(leader.hasDueProposal(60_000)).toBe(false);
  });

  test('a follower that is far behind joins only after catching up', () => {
    const { log, leader, fetch } = lead([1], { minInSyncReplicas: 2, highWatermark: 10 });
    log.write(5, 10, 11, 12, 13);
    leader.onSynced(0);
    fetch(2, 11, 0);
    fetch(2, 12, 100);
    expect(leader.hasDueProposal(100)).toBe(false);
    fetch(2, 14, 200);
    expect(leader.takeProposal(200)?.isr.map(({ brokerId }) => brokerId)).toEqual([1, 2]);
  });

  test('an idle member is not lagging', () => {
    const { leader, fetch } = lead([1, 2]);
    fetch(2, 10, 0);
    leader.tick(60_000);
    expect(leader.hasDueProposal(60_000)).toBe(false);
  });
});

describe('a degraded follower', () => {
  function leadBeside(cause: string, isr: number[]) {
    const log = new ModelLog().write(4, 0, 1);
    const assignment = { replicas: [1, 2, 3], isr, leaderEpoch: 5, partitionEpoch: 7, minInSyncReplicas: 2 };
    const degradationOf = (id: number) => (id === 3 ? { cause, reason: "Node 3's disk is bad." } : undefined);
    const leader = new PartitionLeaderCore(1, assignment, log, LIMITS, 0, degradationOf);
    const fetch = (brokerId: number, fetchOffset: number) =>
      leader.onFollowerFetch({ brokerId, brokerEpoch: 100, fetchOffset, logStartOffset: 0 }, 0);
    return { log, leader, fetch };
  }

  test('neither joins the ISR nor holds back the high watermark', () => {
    const { log, leader, fetch } = leadBeside('slow-disk', [1, 2]);
    fetch(3, 2);
    log.append({ epoch: 5, value: 2 });
    log.sync();
    fetch(2, 3);
    expect([leader.takeProposal(0), leader.highWatermark]).toEqual([undefined, 3]);
  });

  test('joins if min.insync.replicas requires it', () => {
    const { leader, fetch } = leadBeside('slow-disk', [1]);
    leader.tick(0);
    expect(leader.isShortOfSpace).toBe(false);
    fetch(3, 2);
    expect(leader.maximalIsr).toEqual(new Set([1, 3]));
  });

  test('is named to producers', () => {
    const { leader } = leadBeside('full-disk', [1]);
    leader.tick(0);
    expect(leader.isShortOfSpace).toBe(true);
    expect(leader.describeShortage()).toMatch(/; down or behind: broker 2; node 3's disk is bad$/);
  });
});

test('a replica lags if two others have had a record for a second, and the leader is compared too', () => {
  const { log, leader, fetch } = lead([1, 2, 3]);
  log.append({ epoch: 5, value: 10 });
  expect(leader.findLagging(0)).toEqual([]);
  fetch(2, 11);
  expect(leader.findLagging(2000)).toEqual([]);
  fetch(3, 11);
  expect(leader.findLagging(2000)).toEqual([1]);
  log.append({ epoch: 5, value: 11 });
  log.sync();
  leader.findLagging(3000);
  fetch(2, 12);
  expect([leader.findLagging(3900), leader.findLagging(4000)]).toEqual([[], [3]]);
});
