/** Serdes whose registry fails, or whose cluster is replaced. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { Odradek } from '../../../src/client/node.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { forClient } from '../../../src/core/client/serde.ts';
import { anySchema, avro, type RegistryOptions, SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

const BILL = { type: 'record', name: 'Bill', fields: [{ name: 'cents', type: 'long' }] };
const bill = { topic: 'bills', partition: 0, value: { cents: 4000 } };
const registryOf = (cluster: TestCluster) => `${cluster.node(1).url.replace('ws', 'http')}/registry`;

function clientOf(cluster: TestCluster) {
  const client = new Odradek({ bootstrap: cluster.node(1).url, logger: silentLogger, retryBackoffMaxMs: 50 });
  onTestFinished(() => client.close({ timeoutMs: 0 }));
  return client;
}

/** Returns a registry that has one schema, and first responds with `faults`. */
function fakeRegistry(url: string, ...faults: (() => Response)[]) {
  const authorizations: (string | null)[] = [];
  const fetch: RegistryOptions['fetch'] = async (_, { headers }) => {
    authorizations.push(new Headers(headers).get('authorization'));
    return faults.shift()?.() ?? Response.json({ id: 1, schema: JSON.stringify(BILL) });
  };
  return { url, fetch, authorizations };
}
const THIRD_PARTY = 'http://registry.invalid';
const status = (status: number) => () => Response.json({ message: 'no' }, { status });
const fakeNodes = (clusterId = 'a', ...urls: string[]) => ({
  clusterId,
  generation: 0,
  bootstrap: [],
  closeListeners: new Set<() => void>(),
  recheck: (() => {}) as (() => void) | undefined,
  candidates: () => urls,
});

describe('a failing registry', () => {
  test('a serializer outlasts an outage, a truncated response and a rotated password', async () => {
    const fake = fakeRegistry(THIRD_PARTY, status(503), () => new Response('{"id":'), status(401));
    let calls = 0;
    const password = async () => (calls++ === 0 ? Promise.reject(new Error('sealed')) : `p${calls}`);
    const serde = forClient(avro({ registry: { ...fake, username: 'ada', password }, schema: BILL }), {
      nodes: fakeNodes(),
    });
    await serde.prepare?.('bills');
    expect([...serde.serialize({ cents: 1 }, 'bills')]).toEqual([0, 0, 0, 0, 1, 2]);
    expect(fake.authorizations.at(-1)).toBe(`Basic ${btoa('ada:p6')}`);
  });

  test('retries end when the client closes', async () => {
    const nodes = fakeNodes();
    const serde = forClient(avro({ registry: fakeRegistry(THIRD_PARTY, status(503)) }), { nodes });
    const loading = serde.prepare?.('bills');
    nodes.recheck = undefined;
    await expect(loading).rejects.toMatchObject({ errorCode: 503, retriable: true });
  });

  test('every method keeps timeoutMs and signal', async () => {
    const registry = new SchemaRegistry({ url: THIRD_PARTY, fetch: () => new Promise(() => {}) });
    const schema = { schema: '"long"', references: [{ name: 'a', subject: 'a', version: 1 }] };
    const calls: Record<keyof SchemaRegistry, unknown[]> = {
      schema: [1, undefined, 's'],
      subjects: [],
      versions: ['s'],
      version: ['s', 1, undefined],
      register: ['s', schema],
      idOf: ['s', schema],
      lookUp: ['s', schema],
      referenced: [schema, undefined, 's'],
      check: ['s', schema],
      compatibility: ['s'],
      setCompatibility: ['NONE', 's'],
      config: ['s'],
      setConfig: [{}, 's'],
      mode: ['s'],
      setMode: ['IMPORT', 's'],
      delete: ['s'],
    };
    for (const [name, args] of Object.entries(calls)) {
      const call = (options: object) => Reflect.get(registry, name).call(registry, ...args, options);
      await expect(call({ timeoutMs: 1 })).rejects.toMatchObject({ code: 'TIMED_OUT', retriable: true });
      await expect(call({ signal: AbortSignal.timeout(1) })).rejects.toMatchObject({ code: 'ABORTED' });
    }
  });

  test('a serde survives the death of its only configured node', async () => {
    await using cluster = await startCluster({ nodes: 3, topics: ['bills'] });
    const client = clientOf(cluster);
    const registry = registryOf(cluster);
    await client.producer({ value: avro({ registry, schema: BILL }) }).send(bill);
    await cluster.node(1).kill();
    await client.producer({ value: avro({ registry, schema: BILL }) }).send(bill);
    const consumer = client.consumer({ value: anySchema({ registry }), from: 'earliest' });
    await consumer.assign('bills');
    expect((await consumer.poll(10_000))[0]?.value).toEqual(bill.value);
  });

  test('another cluster serves no schema, and gets no credentials at a learned address', async () => {
    await using other = await startCluster();
    const [configured, learned] = [other.bootstrap, other.bootstrap.replace('127.0.0.1', 'localhost')];
    const requests: unknown[] = [];
    const registry: RegistryOptions = {
      url: registryOf(other),
      headers: { authorization: 'secret' },
      fetch: (url, init) => {
        requests.push([init.method, new URL(url).hostname, new Headers(init.headers).get('authorization')]);
        return fetch(url.replace(/^.*\/registry/, registryOf(other)), init);
      },
    };
    const serde = forClient(avro({ registry }), {
      nodes: fakeNodes('ours', configured, learned, 'ws://plaintext.invalid'),
    });
    const loading = serde.prepareFor?.(Uint8Array.of(0, 0, 0, 0, 1), 'bills');
    await expect(loading).rejects.toMatchObject({ errorCode: 42101, retriable: true });
    expect(requests).toEqual([
      ['GET', '127.0.0.1', 'secret'],
      ['HEAD', 'localhost', null],
    ]);
  });
});

describe('another cluster', () => {
  test('the ids of a third-party registry outlast it, and clients share them', async () => {
    const [serde, nodes] = [avro({ registry: fakeRegistry(THIRD_PARTY) }), fakeNodes()];
    await forClient(serde, { nodes }).prepare?.('bills');
    nodes.generation++;
    for (const each of [nodes, fakeNodes('b')])
      expect(forClient(serde, { nodes: each }).prepare?.('bills')).toBeUndefined();
  });

  test('a planned switch keeps the ids, and a restore discards even one that is being loaded', async () => {
    const [registry, nodes] = [fakeRegistry('http://node.invalid/registry'), fakeNodes()];
    const serde = forClient(avro({ registry }), { nodes });
    const loading = serde.prepare?.('bills');
    nodes.generation++;
    await loading;
    expect(registry.authorizations).toHaveLength(4);
    nodes.clusterId = 'successor';
    expect(serde.prepare?.('bills')).toBeUndefined();
  });
});

test('a copy of a serde keeps its own methods for every client', () => {
  const prepare = async () => {};
  const serde = { ...avro({ registry: THIRD_PARTY, schema: BILL }), prepare };
  for (const nodes of [fakeNodes(), fakeNodes()]) expect(forClient(serde, { nodes }).prepare).toBe(prepare);
});

test('a schema loads although every request takes longer than the failover', async () => {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('app').platform;
  const fetch = async () => {
    await new Promise<void>((resolve) => timers.set(3_000, resolve));
    return Response.json({ id: 1, schema: JSON.stringify(BILL) }, { headers: { 'odradek-cluster-id': 'a' } });
  };
  const client = { nodes: fakeNodes('a', 'ws://n1:1', 'ws://n2:1'), realTime: { clock, timers } };
  const serde = forClient(avro({ registry: { url: 'http://n1:1/registry', fetch }, schema: BILL }), client);
  await world.settle(Promise.resolve(serde.prepare?.('bills')), 30_000);
  expect([...serde.serialize({ cents: 1 }, 'bills')]).toEqual([0, 0, 0, 0, 1, 2]);
});
