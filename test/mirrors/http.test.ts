/** HTTP clients are not redirected, and continue on the promoted cluster with their keys and cursors. */
import { expect, onTestFinished, test } from 'vitest';
import { runMirror } from '../../src/mirrors/runner/mirror.ts';
import { promote } from '../../src/mirrors/runner/promote.ts';
import { RemoteCluster } from '../../src/mirrors/runner/remote-cluster.ts';
import { STANDBY_DEFAULTS } from '../../src/mirrors/runner/standby/follower.ts';
import { describeHeldCut } from '../../src/mirrors/runner/standby/held-cut.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { http, originOf } from '../http/support.ts';

const ALL = { include: ['*'], exclude: [] };

const recordsOf = (cluster: TestCluster) => `${originOf(cluster)}/v1/topics/t/records`;
const post = (cluster: TestCluster, n: number) =>
  http(recordsOf(cluster), { value: n }, { 'idempotency-key': `key-${n}` });

/** Starts a primary with the record 0, and a standby that holds a cut. */
async function startStandby() {
  const east = await startCluster({ nodes: 1, topics: [{ name: 't', partitions: 1 }] });
  onTestFinished(() => east.stop());
  const west = await startCluster({ nodes: 1 });
  onTestFinished(() => west.stop());
  await post(east, 0);
  const remote = (cluster: TestCluster) =>
    new RemoteCluster(
      [cluster.bootstrap],
      cluster.client({ clientId: 'odradek-mirror' }).internalCluster().runtime,
    );
  const connect = () => ({ source: remote(east), target: remote(west), name: 'default' });
  const [sides, stop] = [connect(), new AbortController()];
  const running = runMirror({
    ...connect(),
    topics: ALL,
    groups: ALL,
    holder: 'test',
    standby: STANDBY_DEFAULTS,
    logger: sides.source.runtime.logger,
    signal: stop.signal,
  });
  const stopMirror = () => {
    stop.abort();
    return running;
  };
  onTestFinished(stopMirror);
  await expect.poll(async () => (await describeHeldCut(sides.target, 'default'))?.isWhole).toBe(true);
  return { east, west, sides, stopMirror };
}

test('a planned switch interrupts no request with an Idempotency-Key', async () => {
  const { east, west, sides } = await startStandby();
  let next = 1;
  const writeUntilRejected = async () => {
    const sent: number[] = [];
    do sent.push(next++);
    while ((await post(east, sent.at(-1) as number)).status === 200);
    return sent.slice(-2);
  };
  const writers = Array.from({ length: 8 }, writeUntilRejected);
  await promote({ ...sides, timeoutMs: 10_000 });
  // Each writer repeats its rejected request, and the last one that succeeded.
  for (const n of (await Promise.all(writers)).flat())
    expect((await post(west, n)).body.error).toBeUndefined();
  const admin = west.client().admin();
  expect(await admin.listOffsets([{ topic: 't', partition: 0 }], 'latest')).toMatchObject([{ offset: next }]);
});

test('a cursor beyond the cut of a forced promotion fails with LOG_TRUNCATED', async () => {
  const { east, west, sides, stopMirror } = await startStandby();
  const cursorAtEnd = async () => (await http(`${recordsOf(east)}?from=earliest`)).body.cursor;
  const valid = await cursorAtEnd();
  await stopMirror();
  await post(east, 1);
  const lost = await cursorAtEnd();
  await promote({ ...sides, source: undefined, timeoutMs: 0 });
  await post(west, 2);
  expect((await http(`${recordsOf(west)}?cursor=${valid}`)).body.records).toMatchObject([{ value: 2 }]);
  const { status, body } = await http(`${recordsOf(west)}?cursor=${lost}`);
  expect([status, body.error?.code]).toEqual([410, 'LOG_TRUNCATED']);
});
