/** The application moves to a standby cluster, as docs/operations/site-failover.md describes. */
import { expect, onTestFinished, vi } from 'vitest';
import { withClusters } from '../../../src/cli/mirror/clusters.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { RequestOf } from '../../../src/core/protocol/api.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { MirrorRecords } from '../../../src/mirrors/protocol/messages/mirror.ts';
import { runMirror } from '../../../src/mirrors/runner/mirror.ts';
import type { RemoteCluster } from '../../../src/mirrors/runner/remote-cluster.ts';
import { STANDBY_DEFAULTS } from '../../../src/mirrors/runner/standby/follower.ts';
import { describeHeldCut } from '../../../src/mirrors/runner/standby/held-cut.ts';
import type { TestCluster } from '../../../src/testing/index.ts';
import type { Event } from '../feature.ts';
import { type Command, odradek, start } from './commands.ts';

const MIRROR = 'default';
const ALL = { include: ['*'], exclude: [] };

const accessTo = ({ bootstrap }: TestCluster) => ({ bootstrap, standbyMirror: MIRROR });

/** Starts the mirror, and waits until it runs, because a mirror that has not registered cannot be promoted. */
async function link(from: TestCluster, to: TestCluster): Promise<Command> {
  const sites = ['--from', from.bootstrap, '--bootstrap', to.bootstrap];
  const mirror = start(['mirror', 'run', '--edition', '2027', ...sites]);
  const running = expect
    .poll(() => odradek(to, 'mirror', 'status'))
    .toMatchObject([{ name: MIRROR, activeProcess: expect.any(String) }]);
  await Promise.race([running, mirror.done]);
  return mirror;
}

/**
 * A drill: the running application moves under load, and comes back with items waiting for its stopped readers.
 * Nothing may be lost or repeated.
 */
export const plannedPromotion: Event = async (cell) => {
  const [home, away] = [await cell.startCluster(), await cell.startCluster()];
  const switchOver = async (from: TestCluster, to: TestCluster) => {
    await odradek(to, 'mirror', 'promote', '--from', from.bootstrap, '--timeout', '30');
    cell.moveAddress(to.bootstrap);
  };
  const outward = await link(home, away);
  await cell.deploy(accessTo(home));
  await cell.underLoad(() => switchOver(home, away));
  await outward.done;
  await cell.write();
  await cell.settle();

  await odradek(home, 'mirror', 'reverse', '--from', away.bootstrap);
  const homeward = await link(away, home);
  await cell.stopReaders();
  await cell.write();
  await cell.close();
  await switchOver(away, home);
  await homeward.done;
  await away.stop();
  await cell.startReaders();
  await cell.write();
};

/**
 * The primary is lost while the standby lags unevenly. Under load, the copy of the first partition of each input
 * stalls. The standby still gets all other partitions, with the results of inputs that it lacks.
 */
export const forcedPromotion: Event = async (cell) => {
  const [primary, standby] = [await cell.startCluster(), await cell.startCluster()];
  const mirror = await startStallingMirror(primary, standby, cell.feature.lagging ?? cell.feature.inputs);
  await cell.deploy(accessTo(primary));
  const copiedMs = Date.now();
  await cell.underLoad(async () => {
    await mirror.untilCutAfter(copiedMs);
    mirror.stall();
  });
  await cell.write();
  await cell.settle();
  await cell.stopReaders();
  await cell.write();
  await mirror.untilOthersAreCopied();
  await cell.close();
  await primary.stop();

  type Promotion = { topics: { syncedMs: number }[] };
  const { topics } = await odradek<Promotion>(standby, 'mirror', 'promote', '--force');
  const recoveryPointMs = Math.min(...topics.map(({ syncedMs }) => syncedMs));
  expect(recoveryPointMs).toBeGreaterThan(copiedMs);
  // The cut has what was acknowledged in an earlier millisecond.
  cell.ledger.mayLoseItemsAfter(recoveryPointMs - 1);
  cell.ledger.mayRepeatWorkAfter(recoveryPointMs - 1);
  await cell.connect(accessTo(standby));
  await cell.resend();
  await cell.startReaders();
  // Without a gap, new records would reach the offsets of all lost ones.
  for (let batch = 0; batch < 3; batch++) await cell.write();
};

/** Runs `mirror run --edition 2027` in this process, where single appends to the standby can be made to fail. */
async function startStallingMirror(primary: TestCluster, standby: TestCluster, inputs: readonly string[]) {
  const stop = new AbortController();
  const options = { name: MIRROR, holder: 'matrix', topics: ALL, groups: ALL, standby: STANDBY_DEFAULTS };
  const { source, target } = await new Promise<Record<'source' | 'target', RemoteCluster>>(
    (resolve, reject) => {
      const ended = withClusters({ from: primary.bootstrap, bootstrap: standby.bootstrap }, (clusters) => {
        resolve(clusters);
        return runMirror({ ...clusters, ...options, logger: silentLogger, signal: stop.signal });
      });
      ended.catch(reject);
      onTestFinished(() => {
        stop.abort();
        return ended;
      });
    },
  );
  const isStalled = (topic: string, partition: number) => partition === 0 && inputs.includes(topic);
  return {
    untilCutAfter: (sinceMs: number) =>
      expect
        .poll(() => describeHeldCut(target, MIRROR), { interval: 100 })
        .toSatisfy((cut) => cut?.isWhole && cut.syncedMs > sinceMs),

    stall(): void {
      const send = target.send.bind(target);
      vi.spyOn(target, 'send').mockImplementation(async (nodeId, api, request, ...rest) => {
        const { topicId, partition, records } = request as RequestOf<typeof MirrorRecords>;
        const topic = [...target.topics.values()].find((each) => each.topicId === topicId);
        if (api.key === MirrorRecords.key && records.length > 0 && isStalled(topic?.name ?? '', partition))
          throw new KafkaError('NOT_ENOUGH_REPLICAS');
        return send(nodeId, api, request, ...rest);
      });
    },

    async untilOthersAreCopied(): Promise<void> {
      await Promise.all([source.refresh(), target.refresh()]);
      const topics = [...target.topics.values()].filter(({ isInternal }) => !isInternal);
      const copies = topics.flatMap(({ name: topic, topicId, partitions }) =>
        partitions.map((_, partition) => ({ topic, topicId, partition })),
      );
      for (const at of copies.filter(({ topic, partition }) => !isStalled(topic, partition))) {
        const end = await source.offsetOf(
          { ...at, topicId: source.topics.get(at.topic)?.topicId ?? '' },
          'end',
        );
        await expect
          .poll(() => target.offsetOf(at, 'end'), { interval: 50, message: `${at.topic}-${at.partition}` })
          .toBeGreaterThanOrEqual(end);
      }
    },
  };
}
