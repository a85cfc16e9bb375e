import { describe, expect, it, vi } from 'vitest';
import { switchLines } from '../../src/cli/mirror/switch.ts';
import { OdradekClient, string } from '../../src/client/index.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { KafkaError } from '../../src/core/protocol/errors/errors.ts';
import { CONNECTOR_SOFTWARE_NAME } from '../../src/core/protocol/messages/api-versions.ts';
import { AlterFreeze } from '../../src/core/protocol/messages/freeze.ts';
import {
  administrativeRuleOf,
  changesIn,
} from '../../src/core/server/apis/logging/administrative-changes.ts';
import { promote } from '../../src/mirrors/runner/promote.ts';
import type { RemoteCluster } from '../../src/mirrors/runner/remote-cluster.ts';
import { STANDBY_DEFAULTS } from '../../src/mirrors/runner/standby/follower.ts';
import { cancelSwitch } from '../../src/mirrors/runner/switch.ts';
import { count, streams } from '../../src/streams/index.ts';
import { linkOf } from './links.ts';
import { between, type sceneOf } from './support.ts';

type Scene = ReturnType<typeof sceneOf>;

/** Returns an application's client that knows only the source. */
function appClient(
  { world, source }: Scene,
  name: string,
  {
    clientId = 'odradek-client',
    softwareName,
    onWarning,
  }: { clientId?: string; softwareName?: string | undefined; onWarning?: (text: string) => void } = {},
) {
  const { network: dialer, clock, timers, random, logger: own } = world.node(name).platform;
  const ignore = () => {};
  const warn = (fields: unknown, message?: string) => onWarning?.(`${message} ${JSON.stringify(fields)}`);
  const capturing: typeof own = {
    ...own,
    debug: ignore,
    info: ignore,
    warn,
    error: warn,
    child: () => capturing,
  };
  const logger = onWarning ? capturing : own;
  const ports = { dialer, clock, timers, random, logger, digests: nodeDigests, softwareName };
  return new OdradekClient({ bootstrap: source.cluster.bootstrap, clientId }, ports);
}

const nowMs = ({ operator }: Scene) => operator.host.machine.platform.clock.monotonicMs();
const upTo = (length: number) => Array.from({ length }, (_, i) => i);
const sorted = (numbers: number[]) => numbers.toSorted((a, b) => a - b);

/** Calls `step` with 0, 1, 2 and so on. `stop` returns the number of calls, and the duration of the longest. */
function repeat(scene: Scene, pauseMs: number, step: (n: number) => Promise<unknown>) {
  let isStopped = false;
  const result = { count: 0, longestMs: 0 };
  const running = (async () => {
    for (; !isStopped; await scene.sleep(pauseMs)) {
      const startMs = nowMs(scene);
      await step(result.count++);
      result.longestMs = Math.max(result.longestMs, nowMs(scene) - startMs);
    }
  })();
  running.catch(() => {});
  return async () => {
    isStopped = true;
    await running;
    return result;
  };
}

/** Whether each cluster would accept a record of the topic `t`. */
function writable({ source, target }: Scene) {
  const isFrozen = source.image().freezes.find(({ state }) => state > 0) !== undefined;
  return { source: !isFrozen, target: !target.image().topicByName('t')?.isMirrored };
}

/** Runs a promotion whose process dies before its request number `requestsMax`. Resolves with true if it finished. */
function promoteUntil({ operator }: Scene, requestsMax: number): Promise<boolean> {
  const sides = operator.connect();
  let requests = 0;
  return new Promise((resolve, reject) => {
    for (const cluster of [sides.source, sides.target]) {
      const sendAny: RemoteCluster['sendAny'] = cluster.sendAny.bind(cluster);
      const seen = new Set<string>();
      cluster.sendAny = (api, request) => {
        // Only the first of several equal polls counts.
        const text = api.name + JSON.stringify(request);
        if (!/^Describe|^Metadata/.test(api.name) && !seen.has(text)) requests++;
        seen.add(text);
        if (requests <= requestsMax) return sendAny(api, request);
        resolve(false);
        return new Promise(() => {});
      };
    }
    promote({ ...sides, timeoutMs: 10_000 }).then(() => resolve(true), reject);
  });
}

describe('a planned switch', () => {
  it(
    'freezes the source even if the process of a reversed link starts after the command',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const [out, back] = [linkOf(scene, source, target), linkOf(scene, target, source)];
      await out.run();
      await out.switchOver();
      await back.reverse();
      await Promise.all([back.switchOver(), sleep(1_000).then(() => back.run())]);
      expect(target.image().freezes.size).toBe(1);
    }),
  );

  it(
    'moves clients that only describe topics or look up keys',
    between(async (scene) => {
      const { source } = scene;
      await source.admin.createTopic({ name: 'indexed', configs: { 'key.index.enable': true } });
      await source.write('indexed', 'a');
      const [admin, reader] = [source.machine.client().admin(), source.machine.client()];
      await Promise.all([admin.describeTopics(['indexed']), reader.get('indexed', 'a')]);
      const link = linkOf(scene, source, scene.target);
      await link.run();
      await link.switchOver();
      const topicId = scene.target.image().topicIds.get('indexed');
      expect(await admin.describeTopics(['indexed'])).toMatchObject([{ topicId }]);
      expect(await reader.get('indexed', 'a')).toMatchObject({ value: 'a' });
      // Both clients report the new cluster, which in other tests would be a false alarm.
      expect(source.machine.machine.crashes.splice(0).map(String)).toEqual(
        Array(2).fill('Error: a client reports the cluster as replaced'),
      );
    }),
  );

  it(
    'redirects a connector, but not another command with the same client id',
    between(async (scene) => {
      await scene.start({ standby: STANDBY_DEFAULTS });
      const [connector, tool] = [CONNECTOR_SOFTWARE_NAME, undefined].map((softwareName) =>
        appClient(scene, softwareName ?? 'tool', { clientId: 'odradek-cli', softwareName }),
      );
      const producer = connector?.producer({ value: string });
      await producer?.send({ topic: 't', value: 'a' });
      const before = await tool?.admin().describeCluster();
      await scene.promote();
      await producer?.send({ topic: 't', value: 'b' });
      expect(await scene.target.lines('t')).toEqual(['0:a', '1:b']);
      expect((await tool?.admin().describeCluster())?.clusterId).toBe(before?.clusterId);
    }),
  );

  it(
    'moves running applications, which lose and repeat nothing',
    between(
      async (scene) => {
        const { source, target, sleep } = scene;
        await source.admin.createTopics([{ name: 'events', partitions: 3 }, { name: 'counts' }]);
        const warnings: string[] = [];
        const onWarning = (text: string) => warnings.push(text);
        const client = appClient(scene, 'app', { onWarning });
        const producer = client.producer({ key: string, value: string });
        const consumed: number[] = [];
        const consumer = client.consumer({ group: 'g', value: string, autoOffsetReset: 'earliest' });
        consumer.subscribe(['events']);
        const consuming = consumer.run(({ value }) => void consumed.push(Number(value)));
        const queue = client.queue<[string, number]>('q');
        await queue.configure({ statusRetentionMs: 2_000 });
        const done: Record<string, number[]> = { delayed: [], tracked: [] };
        queue.work(
          async ({ value: [kind, n] }) => {
            await sleep(300);
            done[kind]?.push(n);
          },
          { concurrency: 10 },
        );
        const app = streams(appClient(scene, 'streams', { onWarning }), { applicationId: 'counter' });
        app
          .stream('events', { value: string })
          .groupBy(() => 'all')
          .aggregate('total', count())
          .toStream()
          .to('counts');
        const stop = new AbortController();
        const counting = app.run({ signal: stop.signal });
        await scene.start({ standby: STANDBY_DEFAULTS });
        const loads = [
          repeat(scene, 200, (n) => producer.send({ topic: 'events', key: `${n}`, value: `${n}` })),
          repeat(scene, 1_000, (n) => queue.add(['delayed', n], { delayMs: 4_000 })),
          repeat(scene, 500, (n) => queue.add(['tracked', n], { id: `job-${n}` })),
        ];
        await sleep(8_000);

        const { switched } = await scene.promote();

        await sleep(8_000);
        const [sent, delayed, tracked] = await Promise.all(loads.map((stopLoad) => stopLoad()));
        await sleep(8_000);
        expect(switched).toMatchObject({ redirectsClients: true, runningJobs: 0 });
        for (const load of [sent, delayed, tracked]) expect(load?.longestMs).toBeLessThan(5_000);
        const stored = await Promise.all(
          upTo(3).map((partition) => target.read('events', 'read_committed', partition)),
        );
        expect(sorted(stored.flat().map(({ value }) => Number(value)))).toEqual(upTo(sent?.count ?? 0));
        expect(sorted(consumed)).toEqual(upTo(sent?.count ?? 0));
        expect(sorted(done.delayed ?? [])).toEqual(upTo(delayed?.count ?? 0));
        expect(sorted(done.tracked ?? [])).toEqual(upTo(tracked?.count ?? 0));
        expect((await target.read('counts')).at(-1)?.value).toBe(`${sent?.count}`);
        const misleading = /restored|missing|processed again|unreachable|min\.insync/;
        expect(warnings.filter((text) => misleading.test(text))).toEqual([]);
        stop.abort();
        await Promise.all([counting, client.close(), consuming]);
      },
      { sourceNodes: 3, targetNodes: 3 },
    ),
  );

  it.each(upTo(8))('is resumed after it was killed at its change %i', (requests) =>
    between(async (scene) => {
      await scene.source.write('t', 'a');
      await scene.start({ standby: STANDBY_DEFAULTS });
      const producer = appClient(scene, 'app').producer({ value: string });
      expect(await promoteUntil(scene, requests)).toBe(false);
      expect(writable(scene)).not.toEqual({ source: true, target: true });
      const sent = producer.send({ topic: 't', value: 'b' });
      await scene.sleep(1_000);
      await scene.promote();
      await sent;
      await producer.send({ topic: 't', value: 'c' });
      expect(await scene.target.lines('t')).toEqual(['0:a', '1:b', '2:c']);
    })(),
  );

  it.each(upTo(8))('is cancelled, or must be finished, after it was killed at its change %i', (requests) =>
    between(async (scene) => {
      await scene.start({ standby: STANDBY_DEFAULTS });
      await promoteUntil(scene, requests);
      const isReleased = scene.source.image().freezes.find(({ state }) => state >= 3) !== undefined;
      const sides = scene.operator.connect();
      await sides.target.refresh();
      if (isReleased) return expect(cancelSwitch(sides)).rejects.toThrow('again to finish the switch');
      expect(await cancelSwitch(sides)).toBe(requests > 0);
      await scene.source.write('t', 'a');
      await scene.sleep(2_000);
      expect(writable(scene)).toEqual({ source: true, target: false });
      expect(await scene.target.lines('t')).toEqual(['0:a']);
    })(),
  );

  it.each([0, 600, 1_190, 1_210, 1_230, 1_300])(
    'leaves one cluster writable if a cancellation races it by %i ms',
    (delayMs) =>
      between(async (scene) => {
        await scene.start({ standby: STANDBY_DEFAULTS });
        const sides = scene.operator.connect();
        await sides.target.refresh();
        const [promoted] = await Promise.allSettled([
          scene.promote(),
          scene.sleep(delayMs).then(() => cancelSwitch(sides)),
        ]);
        const isPromoted = promoted.status === 'fulfilled';
        expect(writable(scene)).toEqual({ source: !isPromoted, target: isPromoted });
      })(),
  );

  it(
    'freezes nothing while the standby lags, and thaws the source if the mirror dies meanwhile',
    between(async (scene) => {
      (await scene.start({ standby: STANDBY_DEFAULTS })).kill();
      await scene.sleep(4_000);
      await expect(scene.promote()).rejects.toThrow(
        /nothing was frozen or promoted, because the standby is \d+ s behind/,
      );
      const mirror = await scene.start({ standby: STANDBY_DEFAULTS });
      await scene.sleep(12_000);
      const onStep = (step: string) => step.startsWith('deliveries') && mirror.kill();
      await expect(scene.promote({ onStep })).rejects.toThrow('lacks the final cut. The source is writable');
      await scene.source.write('t', 'a');
    }),
  );

  it.each([false, true])('says first that a partial standby gets no clients (dry run: %s)', (isDryRun) =>
    between(async (scene) => {
      await scene.start({ standby: STANDBY_DEFAULTS, topics: { include: ['*'], exclude: ['logs'] } });
      const steps: [string, number][] = [];
      await scene.promote({
        isDryRun,
        onStep: (step) => steps.push([step, scene.source.image().freezes.size]),
      });
      expect(steps[0]).toEqual([expect.stringMatching(/--exclude-topic.*no client/), 0]);
    })(),
  );

  it('does not say that the workers of a partial standby follow', () => {
    const lines = switchLines({ pauseMs: 1, redirectsClients: false, runningJobs: 1 }, false);
    expect(lines[1]).toBe('Jobs that were still running: 1. They run again on this cluster.');
  });

  it(
    'sends no request per partition',
    between(async (scene) => {
      await scene.source.admin.createTopics(upTo(10).map((n) => ({ name: `t${n}`, partitions: 10 })));
      await scene.start({ standby: STANDBY_DEFAULTS });
      await scene.sleep(3_000);
      const sides = scene.operator.connect();
      const sends = [sides.source, sides.target].map((cluster) => vi.spyOn(cluster, 'send'));
      await promote({ ...sides, timeoutMs: 10_000 });
      expect(sends.flatMap(({ mock }) => mock.calls).length).toBeLessThan(10);
    }),
  );

  it('is audited by request, and not by topic', () => {
    const request = { freezeId: 1, state: 1, topicIds: ['a', 'b'], endpoints: [{ nodeId: 1 }] };
    const rule = administrativeRuleOf(AlterFreeze) ?? expect.unreachable();
    expect(changesIn(rule, request, { freezes: [{ freezeId: 1 }] })).toMatchObject([
      { resourceType: 'cluster', detail: { state: 1 }, outcome: 'done' },
    ]);
  });

  it(
    'does not advise a waiting producer to change its replication',
    between(async (scene) => {
      await scene.start({ standby: STANDBY_DEFAULTS });
      await promoteUntil(scene, 3);
      const warnings: string[] = [];
      const producer = appClient(scene, 'app', { onWarning: (text) => warnings.push(text) }).producer();
      const sent = producer.send({ topic: 't', value: 'a' });
      await scene.sleep(6_000);
      await scene.promote();
      await sent;
      expect(warnings.join()).toContain('frozen for a planned switch');
      expect(warnings.join()).not.toContain('min.insync');
    }),
  );

  it(
    'is not cancelled after a forced promotion',
    between(async (scene) => {
      await scene.start({ standby: STANDBY_DEFAULTS });
      await promoteUntil(scene, 3);
      await scene.promote({ source: undefined });
      const sides = scene.operator.connect();
      await sides.target.refresh();
      await expect(cancelSwitch({ ...sides, isForced: true })).rejects.toThrow(
        'promotion of the standby has begun',
      );
    }),
  );

  it(
    'writes a batch once, although its response is lost at the freeze',
    between(async (scene) => {
      await scene.start({ standby: STANDBY_DEFAULTS });
      const client = appClient(scene, 'app');
      const producer = client.producer({ value: string });
      await producer.send({ topic: 't', value: 'a' });
      const cluster = client.internalCluster();
      const send: typeof cluster.send = cluster.send.bind(cluster);
      let resolve = () => {};
      const frozen = new Promise<void>((onFrozen) => {
        resolve = onFrozen;
      });
      cluster.send = async (...args) => {
        cluster.send = send;
        await Promise.all([send(...args), frozen]);
        throw new KafkaError('NETWORK_EXCEPTION');
      };
      const sent = producer.send({ topic: 't', value: 'b' });
      await scene.sleep(100);
      await scene.promote({ onStep: (step) => step === 'writes are frozen' && resolve() });
      expect(await sent).toMatchObject({ offset: 1 });
      await producer.send({ topic: 't', value: 'c' });
      expect(await scene.target.lines('t')).toEqual(['0:a', '1:b', '2:c']);
    }),
  );

  it(
    'brings a running producer back in the next switch',
    between(async (scene) => {
      const { source, target } = scene;
      await scene.start({ standby: STANDBY_DEFAULTS });
      const producer = appClient(scene, 'app').producer({ value: string });
      const stopLoad = repeat(scene, 500, (n) => producer.send({ topic: 't', value: `${n}` }));
      await scene.promote();
      const back = linkOf(scene, target, source);
      await back.reverse();
      await back.run();
      await back.switchOver();
      await scene.sleep(3_000);
      const { count, longestMs } = await stopLoad();
      expect(longestMs).toBeLessThan(5_000);
      expect((await source.read('t')).map(({ value }) => Number(value))).toEqual(upTo(count));
    }),
  );

  it(
    'lets a long job keep its lease',
    between(async (scene) => {
      const queue = appClient(scene, 'app').queue('q');
      const runs: string[] = [];
      queue.work(
        async ({ value }, { signal }) => {
          runs.push(`${value} started`);
          await scene.sleep(30_000);
          runs.push(`${value} ${signal.aborted ? 'aborted' : 'finished'}`);
        },
        { concurrency: 4 },
      );
      await queue.add('plain');
      await queue.add('tracked', { id: 'tracked' });
      await scene.start({ standby: STANDBY_DEFAULTS });
      await scene.promote();
      await scene.sleep(70_000);
      expect(runs.sort()).toEqual(['plain finished', 'plain started', 'tracked finished', 'tracked started']);
      expect(await queue.describe()).toMatchObject({ waiting: 0, running: 0 });
    }),
  );
});
