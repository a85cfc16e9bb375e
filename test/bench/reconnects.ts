/**
 * `make bench ONLY=reconnects [READERS=5000]`: kills the node that all subscribers are connected to, and measures
 * how long they take to catch up elsewhere. It fails if one misses or repeats a record, or if the quorum holds an election.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { OdradekLive } from '../../src/client/live/node.ts';
import { Odradek } from '../../src/client/node.ts';
import { numberSetting } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const TOPIC = 'news';
const CONNECTS_AT_ONCE = 100;
const CATCH_UP_MS_MAX = 60_000;

const readers = numberSetting('READERS', 5000);
const { cluster } = await temporaryCluster();
await cluster.up();
const client = new Odradek({ bootstrap: cluster.bootstrap });
const [admin, producer] = [client.admin(), client.producer()];
await admin.createTopic({ name: TOPIC, partitions: 1 });
const before = await admin.describeQuorum();
const victim = cluster.nodes.find(({ id }) => id !== before.leaderId);
assert(victim);

let deliveries = 0;
for (let opened = 0; opened < readers; opened += CONNECTS_AT_ONCE)
  await Promise.all(
    Array.from({ length: Math.min(CONNECTS_AT_ONCE, readers - opened) }, () => follow(victim.url)),
  );
await broadcast();

const startMs = performance.now();
await victim.end('kill');
await broadcast();
console.log(
  `${readers} readers caught up ${((performance.now() - startMs) / 1000).toFixed(1)} s after the kill`,
);
await broadcast();
assert.equal((await admin.describeQuorum()).leaderEpoch, before.leaderEpoch, 'the quorum held an election');
console.log('There was no gap, duplicate or election.');
process.exit();

function follow(bootstrap: string): Promise<void> {
  const subscription = new OdradekLive({ bootstrap }).subscribe(TOPIC);
  void (async () => {
    let expected = 0;
    for await (const { offset } of subscription) {
      assert.equal(offset, expected++);
      deliveries++;
    }
  })();
  return subscription.ready;
}

/** Writes one record, and waits until every reader has it. */
async function broadcast(): Promise<void> {
  const { offset } = await producer.send({ topic: TOPIC, value: 'x' });
  const deadlineMs = performance.now() + CATCH_UP_MS_MAX;
  while (deliveries < (offset + 1) * readers) {
    assert(performance.now() < deadlineMs, `only ${deliveries - offset * readers} readers caught up`);
    await sleep(10);
  }
}
