/**
 * `make bench ONLY=groups`: measures the group coordinator's capacity on three nodes. First, consumers commit
 * one offset per request, and then 50. Then many groups send heartbeats at Kafka's default interval while an admin
 * client repeatedly changes a config. Last, they send heartbeats without a pause. Each rate follows a warm-up.
 */
import { readFileSync } from 'node:fs';
import { Odradek } from '../../src/client/node.ts';
import { NodeDirectory } from '../../src/core/client/cluster/node-directory.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { RpcLink } from '../../src/core/client/cluster/rpc-link.ts';
import { nodeRandom } from '../../src/core/platform/crypto/random.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import type { Api } from '../../src/core/protocol/api.ts';
import { ERROR_CODE, errorFor } from '../../src/core/protocol/errors/errors.ts';
import { Heartbeat } from '../../src/core/protocol/messages/heartbeat.ts';
import { JoinGroup } from '../../src/core/protocol/messages/join-group.ts';
import { OffsetCommit } from '../../src/core/protocol/messages/offset-commit.ts';
import { SyncGroup } from '../../src/core/protocol/messages/sync-group.ts';
import { writeSubscription } from '../../src/core/protocol/reading/consumer-protocol.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { numberSetting } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const CONSUMERS = 100;
const PARTITIONS = 50;
const SATURATED_MS = 5000;
const GROUPS = numberSetting('GROUPS', 1000);
const MEMBERS = 10;
const HEARTBEAT_MS = 3000;
const BEAT_MS = 12_000;
const LINKS = 50;
/** A connection has 64 requests in flight. A member whose join waited behind them would miss its group's generation. */
const JOINING_GROUPS = 5 * LINKS;
const UNPAUSED_MEMBERS = 1000;
const CLOCK_TICKS_PER_S = 100;
const GOALS = { commits: 50_000, core: 0.3, changeMs: 10 };

const { cluster } = await temporaryCluster();
await cluster.up();
await using client = new Odradek({ bootstrap: cluster.bootstrap });
const admin = client.admin();
await admin.createTopic({ name: 'read', partitions: PARTITIONS, replicationFactor: 3 });
const [topic] = await admin.describeTopics(['read']);
const { leaderId } = await admin.describeQuorum();
const coordinator = cluster.node(leaderId);
const links = Array.from({ length: LINKS }, () => linkTo(cluster.bootstrap.split(',')[leaderId - 1] ?? ''));

const single = await commit(1);
const committed = await commit(PARTITIONS);
const beaten = await beat();
console.log(`${CONSUMERS} consumers, one offset a request: ${Math.round(single.perSecond)} commits/s`);
console.log(`  at ${(100 * single.core).toFixed(0)} % of a core of the coordinator's node`);
console.log(
  `${CONSUMERS} consumers, ${PARTITIONS} offsets a request: ${Math.round(committed.perSecond)} offsets/s`,
);
console.log(`  at ${(100 * committed.core).toFixed(0)} % of a core of the coordinator's node`);
console.log(`${GROUPS * MEMBERS} members of ${GROUPS} groups: ${Math.round(beaten.perSecond)} heartbeats/s`);
console.log(
  `  at ${(100 * beaten.core).toFixed(0)} % of a core; ${(100 * beaten.idleCore).toFixed(0)} % without them`,
);
console.log(
  `  meanwhile, a change of the metadata took ${beaten.p50Ms.toFixed(1)} ms, p99 ${beaten.p99Ms.toFixed(1)} ms`,
);
console.log(`  without them ${beaten.idleP50Ms.toFixed(1)} ms, p99 ${beaten.idleP99Ms.toFixed(1)} ms`);
console.log(
  `Without a pause: ${Math.round(beaten.unpaused.perSecond)} heartbeats/s at ${(100 * beaten.unpaused.core).toFixed(0)} % of a core`,
);
console.log(`goals: ${GOALS.commits} offsets/s, ${100 * GOALS.core} % of a core, p99 ${GOALS.changeMs} ms`);
process.exit(committed.perSecond >= GOALS.commits && beaten.core - beaten.idleCore <= GOALS.core ? 0 : 1);

function linkTo(url: string): RpcLink {
  const ports = { dialer: new WsDialer(), clock: nodeClock, timers: nodeTimers };
  const limits = { connectTimeoutMs: 5000, responseBytesMax: 1_000_000 };
  const nodes = new NodeDirectory([url], { ...ports, random: nodeRandom, warnings: silentLogger });
  return new RpcLink({ nodes, ...ports, ...limits, url, clientId: 'bench', onDisconnected: () => {} });
}

async function ask<Request, Response>(at: number, api: Api<Request, Response>, request: Request) {
  return await (links[at % LINKS] as RpcLink).send(api, request, { timeoutMs: 60_000 });
}

/** The processor time that the coordinator's node has used, in seconds. */
function coordinatorSeconds(): number {
  const fields = readFileSync(`/proc/${coordinator.pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
  return (Number(fields[11]) + Number(fields[12])) / CLOCK_TICKS_PER_S;
}

async function commit(offsets: number): Promise<{ perSecond: number; core: number }> {
  const topicId = topic?.topicId ?? '';
  let offset = 0;
  const round = async (consumer: number) => {
    const partitions = Array.from({ length: offsets }, (_, partitionIndex) => ({
      partitionIndex,
      committedOffset: offset++,
      committedLeaderEpoch: -1,
      committedMetadata: null,
    }));
    const ids = { groupId: `committing-${consumer}`, memberId: '', groupInstanceId: null };
    const topics = [{ topicId, partitions }];
    const response = await ask(consumer, OffsetCommit, { ...ids, generationIdOrMemberEpoch: -1, topics });
    check(response.topics[0]?.partitions[0]);
  };
  const { perSecond, core } = await saturate(CONSUMERS, round);
  return { perSecond: perSecond * offsets, core };
}

/** Each caller repeats a request. Returns the requests per second of the second half of the time. */
async function saturate(callers: number, request: (caller: number) => Promise<void>) {
  const run = async () => {
    const [startMs, startSeconds] = [performance.now(), coordinatorSeconds()];
    let done = 0;
    const repeat = async (caller: number) => {
      for (; performance.now() < startMs + SATURATED_MS; done++) await request(caller);
    };
    await Promise.all(Array.from({ length: callers }, (_, caller) => repeat(caller)));
    const seconds = (performance.now() - startMs) / 1000;
    return { perSecond: done / seconds, core: (coordinatorSeconds() - startSeconds) / seconds };
  };
  await run();
  return await run();
}

async function beat() {
  const idle = await changes(5000);
  const members: Awaited<ReturnType<typeof settle>> = [];
  for (let first = 0; first < GROUPS; first += JOINING_GROUPS) {
    const length = Math.min(JOINING_GROUPS, GROUPS - first);
    members.push(...(await Promise.all(Array.from({ length }, (_, at) => settle(first + at)))).flat());
  }
  let beats = 0;
  let isOver = false;
  const beating = members.map(async ({ at, ...member }, rank) => {
    await pause((rank / members.length) * HEARTBEAT_MS);
    while (!isOver) {
      check(await ask(at, Heartbeat, member));
      beats++;
      await pause(HEARTBEAT_MS);
    }
  });
  await pause(HEARTBEAT_MS);
  const before = beats;
  const busy = await changes(BEAT_MS);
  const perSecond = ((beats - before) / BEAT_MS) * 1000;
  isOver = true;
  await Promise.all(beating);
  let next = 0;
  const unpaused = await saturate(UNPAUSED_MEMBERS, async () => {
    const { at, ...member } = members[next++ % members.length] as (typeof members)[number];
    check(await ask(at, Heartbeat, member));
  });
  const { core: idleCore, p50Ms: idleP50Ms, p99Ms: idleP99Ms } = idle;
  return { ...busy, idleCore, idleP50Ms, idleP99Ms, perSecond, unpaused };
}

/** All members of one group join, and fetch their assignment. */
async function settle(group: number) {
  const groupId = `beating-${group}`;
  const metadata = writeSubscription({
    topics: ['read'],
    userData: null,
    ownedPartitions: [],
    generationId: -1,
    rackId: null,
  });
  const join = (memberId: string) =>
    ask(group, JoinGroup, {
      groupId,
      memberId,
      groupInstanceId: null,
      sessionTimeoutMs: 45_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: 'consumer',
      protocols: [{ name: 'none', metadata }],
    });
  // The group waits for the members that have been given an id (KIP-394).
  const named = await Promise.all(Array.from({ length: MEMBERS }, () => join('')));
  return await Promise.all(
    named.map(async ({ memberId }) => {
      const joined = await join(memberId);
      check(joined);
      const member = { groupId, memberId, groupInstanceId: null, generationId: joined.generationId };
      check(
        await ask(group, SyncGroup, { ...member, protocolType: null, protocolName: null, assignments: [] }),
      );
      return { ...member, at: group };
    }),
  );
}

/** Measures the latency of the metadata log by changing a config repeatedly. */
async function changes(forMs: number): Promise<{ core: number; p50Ms: number; p99Ms: number }> {
  const startMs = performance.now();
  const startSeconds = coordinatorSeconds();
  const tookMs: number[] = [];
  for (let i = 0; performance.now() < startMs + forMs; i++) {
    const askedMs = performance.now();
    await admin.alterConfigs('read', { 'retention.ms': `${3_600_000 + i}` });
    tookMs.push(performance.now() - askedMs);
    await pause(20);
  }
  const sorted = tookMs.sort((a, b) => a - b);
  const at = (share: number) => sorted[Math.floor(share * (sorted.length - 1))] ?? 0;
  const core = (coordinatorSeconds() - startSeconds) / ((performance.now() - startMs) / 1000);
  return { core, p50Ms: at(0.5), p99Ms: at(0.99) };
}

function check(response: { readonly errorCode: number } | undefined): void {
  if (response?.errorCode !== ERROR_CODE.NONE) throw errorFor(response?.errorCode ?? -1);
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
