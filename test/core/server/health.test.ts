import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { healthRoutes } from '../../../src/core/server/health/routes.ts';
import { HttpRouter } from '../../../src/core/transport/http/http-router.ts';

test('a node is in sync once it is ready and all of its replicas are in sync', async () => {
  const ask = (url: string, waitingFor: string | undefined, isr: number[]) => {
    const router = new HttpRouter();
    const health = {
      nodeId: 1,
      waitingFor,
      image: {
        topics: new Map([
          [
            't',
            {
              partitions: [
                { replicas: [1, 2], isr, reassignment: null },
                { replicas: [2], isr: [2], reassignment: null },
                { replicas: [2, 1], isr: [2], reassignment: { original: [2], target: [1] } },
              ],
            },
          ],
        ]),
      },
    };
    router.add(...healthRoutes(() => health));
    return router.handle({
      method: 'GET',
      url,
      headers: {},
      remote: '',
      isEncrypted: false,
      readBody: async () => 413,
    });
  };
  expect(await ask('/insyncz', undefined, [2, 1])).toEqual({ status: 200, body: 'in sync\n' });
  expect(await ask('/insyncz', undefined, [2])).toEqual({
    status: 503,
    body: '1 of its replicas to be in sync\n',
  });
  expect(await ask('/insyncz', 'its quorum', [2, 1])).toEqual({ status: 503, body: 'its quorum\n' });
  expect(await ask('/readyz', undefined, [2])).toEqual({ status: 200, body: 'ready\n' });
  expect(await ask('/readyz', 'its quorum', [1])).toEqual({ status: 503, body: 'its quorum\n' });
  expect(await ask('/healthz', 'its quorum', [2])).toEqual({ status: 200, body: 'ok\n' });
  expect(await ask('/', undefined, [1])).toMatchObject({ status: 404 });
});

test('a node on the simulated platform also serves HTTP', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 30_000)).toBe(true);
  expect(await world.network.http('n1', 7001, { url: '/readyz' })).toEqual({ status: 200, body: 'ready\n' });
  expect(await world.network.http('n1', 7001, { url: '/metrics' })).toMatchObject({ status: 404 });
});
