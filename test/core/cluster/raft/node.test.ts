import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EndQuorumEpoch } from '../../../../src/core/protocol/messages/end-quorum-epoch.ts';
import { Vote } from '../../../../src/core/protocol/messages/vote.ts';
import { NodeCluster } from './support/node-cluster.ts';

const text = (line: string) => new TextEncoder().encode(line);

async function startedCluster(seed: number, voters = 3, limits = {}) {
  const cluster = new NodeCluster({ seed, voters, limits });
  cluster.startAll();
  await cluster.untilLeader();
  return cluster;
}

describe('first start', () => {
  it('forms one cluster from three empty nodes and elects a leader in a fraction of a second', async () => {
    const times: number[] = [];
    for (let seed = 0; seed < 20; seed++) {
      const cluster = new NodeCluster({ seed, voters: 3 });
      cluster.startAll();
      const leader = await cluster.untilLeader(300);
      times.push(cluster.world.nowMs);
      const index = leader.raft.propose(text('hello'));
      const everywhere = () => [...cluster.running.values()].every(({ raft }) => raft.appliedIndex >= index);
      expect(await cluster.world.runUntil(everywhere, 500)).toBe(true);
      expect(new Set([...cluster.running.values()].map(({ raft }) => raft.clusterId)).size).toBe(1);
      expect(
        [...cluster.running.values()].every(({ raft, log }) => raft.isVoter && log.lines[0] === 'hello'),
      ).toBe(true);
    }
    // The other voters join on the first vote request and respond to that same request.
    times.sort((a, b) => a - b);
    expect(times[10]).toBeLessThan(45);
  });

  it('waits for every configured voter and reports which ones are missing', async () => {
    const cluster = new NodeCluster({ seed: 1, voters: 3 });
    cluster.start(1);
    cluster.start(3);
    await cluster.world.run(20_000);
    expect(cluster.get(1).raft.bootstrapBlocked()).toContain('voter 2');
    expect(cluster.get(3).raft.clusterId).toBeUndefined();
    cluster.start(2);
    // The probe from node 2 wakes node 1 from its backoff.
    await cluster.untilLeader(300);
    expect(cluster.get(1).raft.bootstrapBlocked()).toBeUndefined();
  });

  it('creates at most one cluster, even if nodes crash and restart during the bootstrap', async () => {
    await fc.assert(
      fc.property(
        fc.integer(),
        fc.array(fc.record({ afterMs: fc.nat(60), node: fc.integer({ min: 1, max: 3 }) }), { maxLength: 12 }),
        async (seed, toggles) => {
          const cluster = new NodeCluster({ seed, voters: 3 });
          for (const { afterMs, node } of toggles) {
            await cluster.world.run(cluster.world.nowMs + afterMs);
            if (cluster.running.has(node)) cluster.kill(node, 'power');
            else cluster.start(node);
          }
          cluster.startAll();
          await cluster.untilLeader(30_000);
          await cluster.world.run(cluster.world.nowMs + 3000);
          const ids = new Set([...cluster.running.values()].map(({ raft }) => raft.clusterId));
          expect([...ids], cluster.lastLog()).toHaveLength(1);
        },
      ),
      { numRuns: 60 },
    );
  });

  it('lets a wiped node return as an observer, which follows but never votes', async () => {
    const cluster = await startedCluster(2, 3, { snapshotEntries: 5, trailingEntries: 0 });
    const wiped = cluster.voters.find((id) => cluster.get(id).raft.role !== 'leader') ?? 1;
    for (let n = 0; n < 12; n++) cluster.leader()?.raft.propose(text(`line ${n}`));
    await cluster.world.run(cluster.world.nowMs + 500);
    cluster.wipe(wiped);
    cluster.leader()?.raft.propose(text('while it was gone'));
    const back = cluster.start(wiped);
    const expected = () => cluster.leader()?.log.lines.length ?? Number.POSITIVE_INFINITY;
    expect(
      await cluster.world.runUntil(() => back.log.lines.length >= expected(), 5000),
      cluster.lastLog(),
    ).toBe(true);
    expect(back.raft).toMatchObject({ role: 'observer', isVoter: false });
    expect(cluster.world.log.map(({ message }) => message)).toContain(
      'This node is a voter under a different directory id, so it runs as an observer and the quorum is one voter short',
    );
    // Two of the three voters remain. If another one fails, no leader can be elected, because the observer
    // has no vote.
    const other = cluster.voters.find((id) => id !== wiped && cluster.get(id).raft.role === 'leader') ?? 1;
    cluster.kill(other);
    await cluster.world.run(cluster.world.nowMs + 10_000);
    expect(cluster.leader()).toBeUndefined();
  });

  it('fails if a cluster id is expected but the directory or the other voters belong to another cluster', async () => {
    const cluster = await startedCluster(3);
    cluster.wipe(1);
    const lost = cluster.start(1, { clusterId: 'another' });
    await cluster.world.run(cluster.world.nowMs + 500);
    expect(lost.startError).toMatchObject({ code: 'FOREIGN_CLUSTER' });
    cluster.kill(1);
    cluster.kill(2);
    const foreign = cluster.start(2, { clusterId: 'another' });
    await cluster.world.run(cluster.world.nowMs + 500);
    expect(foreign.startError).toMatchObject({ code: 'FOREIGN_CLUSTER' });
  });

  it('creates a single-voter cluster with bootstrapAlone', async () => {
    const cluster = new NodeCluster({ seed: 4, voters: 3 });
    cluster.start(2, { bootstrapAlone: true });
    const leader = await cluster.untilLeader();
    leader.raft.propose(text('alone'));
    await cluster.world.run(cluster.world.nowMs + 100);
    expect(leader.log.lines).toEqual(['alone']);
  });
});

describe('leaving', () => {
  it('replaces a killed leader in about 150 ms if its port refuses connections', async () => {
    const times: number[] = [];
    for (let seed = 0; seed < 20; seed++) {
      const cluster = await startedCluster(seed);
      // Kill the leader between heartbeats. A heartbeat arriving after the refused connection would cancel
      // the hint.
      await cluster.world.run(cluster.world.nowMs + 1100);
      const { raft } = await cluster.untilLeader();
      const killedAtMs = cluster.world.nowMs;
      cluster.kill(raft.leaderId ?? 0);
      await cluster.untilLeader();
      times.push(cluster.world.nowMs - killedAtMs);
    }
    times.sort((a, b) => a - b);
    expect(times[10]).toBeLessThan(150);
    expect(times.at(-1)).toBeLessThan(600);
  });

  it('transfers leadership at shutdown with one immediate election and no lost entries', async () => {
    for (let seed = 0; seed < 10; seed++) {
      const cluster = await startedCluster(seed);
      const { raft } = await cluster.untilLeader();
      const id = raft.leaderId ?? 0;
      const { epoch } = raft;
      for (let n = 0; n < 20; n++) raft.propose(text(`${n}`));
      const stoppedAtMs = cluster.world.nowMs;
      await cluster.world.settle(raft.stop());
      cluster.running.delete(id);
      const next = await cluster.untilLeader(100);
      expect(cluster.world.nowMs - stoppedAtMs).toBeLessThan(100);
      expect(next.raft.epoch).toBe(epoch + 1);
      expect(next.log.lines).toHaveLength(20);
    }
  });

  it('exits the process when a sync fails, and the others continue', async () => {
    const cluster = await startedCluster(5);
    const { raft } = await cluster.untilLeader();
    const id = raft.leaderId ?? 0;
    cluster.machine(id).disk.inject({ operation: 'sync', code: 'EIO', path: '.wal' });
    raft.propose(text('lost with the disk'));
    await cluster.world.run(cluster.world.nowMs + 100);
    expect(cluster.machine(id).crashes[0]?.message).toContain('EIO');
    cluster.running.delete(id);
    expect((await cluster.untilLeader()).raft.leaderId).not.toBe(id);
  });
});

describe('the driver', () => {
  it('restores the state machine from an installed snapshot', async () => {
    const cluster = await startedCluster(1, 3, { snapshotEntries: 5, trailingEntries: 0 });
    const { raft } = await cluster.untilLeader();
    const late = ((raft.leaderId ?? 0) % 3) + 1;
    cluster.kill(late);
    const lines = Array.from({ length: 12 }, (_, at) => `line ${at}`);
    for (const line of lines) {
      raft.propose(text(line));
      await cluster.world.run(cluster.world.nowMs + 20);
    }
    const { log } = cluster.start(late);
    await cluster.world.run(cluster.world.nowMs + 5_000);
    expect(log.lines).toEqual(lines);
  });

  it('keeps a committed entry if a power loss discards everything that no voter has synced', async () => {
    const cluster = await startedCluster(1);
    const { raft } = await cluster.untilLeader();
    const index = raft.propose(text('committed'));
    expect(await cluster.world.runUntil(() => raft.appliedIndex >= index, 500)).toBe(true);
    for (const id of cluster.voters) {
      cluster.machine(id).disk.survival = { kept: 0, torn: 0 };
      cluster.kill(id, 'power');
    }
    cluster.startAll();
    await cluster.world.run(cluster.world.nowMs + 5_000);
    for (const id of cluster.voters) expect(cluster.get(id).log.lines).toEqual(['committed']);
  });

  it('takes a new snapshot if the one that a replica needs is corrupt', async () => {
    // This must also work if nothing was applied since the snapshot.
    for (const lastIndex of [20, 50]) {
      const limits = { snapshotEntries: 20, trailingEntries: 5, snapshotChunkBytes: 64 };
      const cluster = await startedCluster(1, 3, limits);
      const { raft } = await cluster.untilLeader();
      const leaderId = raft.leaderId ?? 0;
      const late = (leaderId % 3) + 1;
      cluster.kill(late);
      while (raft.commitIndex < lastIndex) {
        raft.propose(text('a line'));
        await cluster.world.run(cluster.world.nowMs + 20);
      }
      const { disk, platform } = cluster.machine(leaderId);
      const dir = `data/${leaderId}/raft`;
      const names = await cluster.world.settle(platform.disk.readDir(dir));
      disk.rot(`${dir}/${names.findLast((name) => name.endsWith('.snapshot'))}`, 500);
      cluster.start(late);
      const caughtUp = () => cluster.get(late).raft.appliedIndex >= lastIndex;
      expect(await cluster.world.runUntil(caughtUp, 20_000), cluster.lastLog()).toBe(true);
    }
  });

  it('yields to the event loop while it takes a snapshot', async () => {
    const cluster = await startedCluster(1, 3, { snapshotEntries: 5 });
    const { raft, log } = await cluster.untilLeader();
    const { timers } = cluster.machine(raft.leaderId ?? 0).platform;
    const done: string[] = [];
    log.snapshot = function* () {
      done.push('a part');
      timers.soon(() => done.push('something else'));
      yield text('[');
      done.push('a part');
      yield text(']');
    };
    for (let n = 0; n < 5; n++) raft.propose(text('a line'));
    await cluster.world.runUntil(() => (raft.describe()?.snapshotIndex ?? 0) > 0, 5000);
    expect(done).toEqual(['a part', 'something else', 'a part']);
  });

  it('applies large entries in order, although it sends pending messages first', async () => {
    const isLarge = fc.array(fc.boolean(), { minLength: 2, maxLength: 8 });
    await fc.assert(
      fc.property(fc.integer(), isLarge, async (seed, entries) => {
        const cluster = await startedCluster(seed);
        const { raft } = await cluster.untilLeader();
        const lines = entries.map((large, n) => `${n}`.padEnd(large ? 40_000 : 1));
        // A client that has seen a change may query a follower in the same event loop iteration in which the
        // commit arrives.
        cluster.world.onAfterEvent.push(() => {
          for (const { raft } of cluster.running.values())
            if (raft.role === 'follower') expect(raft.appliedIndex).toBe(raft.commitIndex);
        });
        for (const line of lines) {
          raft.propose(text(line));
          await cluster.world.run(cluster.world.nowMs + (seed & 1));
        }
        const logs = [...cluster.running.values()].map(({ log }) => log);
        const isEverywhere = () => logs.every((log) => log.lines.length === lines.length);
        expect(await cluster.world.runUntil(isEverywhere, 5000)).toBe(true);
        for (const log of logs) expect(log.lines).toEqual(lines);
      }),
      { numRuns: 20 },
    );
  });

  it('acknowledges only entries that are on disk', async () => {
    const cluster = await startedCluster(6);
    const { raft: leader } = await cluster.untilLeader();
    const [id, candidate] = cluster.voters.filter((voter) => voter !== leader.leaderId);
    const { raft } = cluster.get(id ?? 0);
    const key = (of: number | undefined) =>
      leader.describe()?.voters.find((voter) => voter.id === of)?.directoryId ?? '';
    cluster.machine(id ?? 0).disk.latency.syncMs = 100_000;
    const target = { clusterId: leader.clusterId ?? '', voterId: id ?? 0, voterDirectoryId: key(id) };
    const responses: unknown[] = [];
    const vote = {
      candidateId: candidate ?? 0,
      candidateDirectoryId: key(candidate),
      candidateEpoch: leader.epoch + 7,
    };
    const log = { lastEpoch: 99, lastIndex: 99, preVote: false, transfer: false };
    void raft.handle(Vote, { ...target, ...vote, ...log }).then((response) => responses.push(response));
    await cluster.world.run(cluster.world.nowMs + 500);
    expect(raft.epoch).toBe(leader.epoch + 7);
    expect(responses).toEqual([]);
    expect(await cluster.world.runUntil(() => responses.length > 0, 10_000_000)).toBe(true);
    expect(responses).toMatchObject([{ errorCode: 0, voteGranted: true }]);
  });

  it('rejects requests for another cluster id or its previous directory id', async () => {
    const cluster = await startedCluster(7);
    const { raft } = cluster.get(1);
    const self = raft.describe()?.voters.find((voter) => voter.id === 1);
    const target = { clusterId: raft.clusterId ?? '', voterId: 1, voterDirectoryId: self?.directoryId ?? '' };
    const end = { leaderId: 2, leaderEpoch: 1 };
    const sendRequest = (change: Partial<typeof target>) =>
      raft.handle(EndQuorumEpoch, { ...target, ...end, ...change });
    expect(await sendRequest({})).toMatchObject({ errorCode: 0 });
    await expect(sendRequest({ clusterId: 'another' })).rejects.toMatchObject({
      code: 'INCONSISTENT_CLUSTER_ID',
    });
    await expect(sendRequest({ voterDirectoryId: 'another' })).rejects.toMatchObject({
      code: 'INVALID_VOTER_KEY',
    });
  });

  it('rejects proposals that are too large, too numerous or sent to a follower', async () => {
    const cluster = await startedCluster(8, 3, { proposalBytesMax: 10, proposalsPendingMax: 3 });
    const { raft } = await cluster.untilLeader();
    const follower = cluster.voters.find((id) => id !== raft.leaderId) ?? 0;
    expect(() => cluster.get(follower).raft.propose(text('x'))).toThrow(
      expect.objectContaining({ code: 'NOT_CONTROLLER' }),
    );
    expect(() => raft.propose(text('01234567890'))).toThrow(/proposalBytesMax is 10/);
    for (let n = 0; n < 3; n++) raft.propose(text('x'));
    expect(() => raft.propose(text('x'))).toThrow(
      expect.objectContaining({ code: 'THROTTLING_QUOTA_EXCEEDED' }),
    );
  });
});

const fault = fc.record({
  afterMs: fc.integer({ min: 5, max: 800 }),
  kind: fc.constantFrom('kill', 'power', 'start', 'start', 'killLeader', 'powerLeader', 'cut', 'heal'),
  node: fc.integer({ min: 1, max: 3 }),
  other: fc.integer({ min: 1, max: 3 }),
});

describe('real nodes on simulated machines', () => {
  it('keep every applied entry through kills, power losses and network partitions', async () => {
    await fc.assert(
      fc.property(fc.integer(), fc.array(fault, { maxLength: 25 }), async (seed, faults) => {
        const limits = {
          snapshotEntries: 20,
          trailingEntries: 5,
          walFileBytes: 2000,
          snapshotChunkBytes: 64,
        };
        const cluster = new NodeCluster({ seed, voters: 3, limits });
        const applied = cluster.keepWriting();
        cluster.startAll();
        for (const { afterMs, kind, node, other } of faults) {
          await cluster.world.run(cluster.world.nowMs + afterMs);
          const leaderId = cluster.leader()?.raft.leaderId ?? node;
          if (kind === 'kill') cluster.kill(node);
          else if (kind === 'power') cluster.kill(node, 'power');
          else if (kind === 'killLeader') cluster.kill(leaderId);
          else if (kind === 'powerLeader') cluster.kill(leaderId, 'power');
          else if (kind === 'cut') cluster.cuts.add(`${node}>${other}`);
          else if (kind === 'heal') cluster.cuts.clear();
          else if (!cluster.running.has(node)) cluster.start(node);
        }
        cluster.cuts.clear();
        cluster.startAll();
        const goal = applied.length + 5;
        const healed = () => [...cluster.running.values()].every(({ log }) => log.lines.length >= goal);
        expect(await cluster.world.runUntil(healed, 30_000), cluster.lastLog()).toBe(true);
        for (const { log } of cluster.running.values()) {
          expect(log.lines.slice(0, goal)).toEqual(applied.slice(0, goal));
        }
      }),
      { numRuns: 60 },
    );
  });
});
