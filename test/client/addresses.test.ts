import { expect, test } from 'vitest';
import { NodeLinks } from '../../src/client/cluster/node-links.ts';
import type { ClientRuntime } from '../../src/client/cluster/rpc.ts';
import { ClientStats } from '../../src/client/cluster/stats.ts';
import { Emitter } from '../../src/client/emitter.ts';
import { Odradek } from '../../src/client/node.ts';

test.each([
  ['by the scheme of the bootstrap address', 'wss://a:1', false, 'wss://b:2'],
  ['by its path, as behind a reverse proxy', 'wss://a/odradek', false, 'wss://b:2/odradek'],
  ['by that address alone', 'wss://a/odradek', true, 'wss://a/odradek?node=3'],
])('a node is reached %s', (_, bootstrap, oneAddress, url) => {
  const runtime = { oneAddress } as ClientRuntime;
  const links = new NodeLinks([bootstrap], runtime, new Emitter(runtime.logger), new ClientStats(), () => {});
  expect(links.urlOf({ id: 3, host: 'b', port: 2, rack: null })).toBe(url);
});

test('an IPv6 address gets brackets', () => {
  const runtime = {} as ClientRuntime;
  const links = new NodeLinks(
    ['ws://a:1'],
    runtime,
    new Emitter(runtime.logger),
    new ClientStats(),
    () => {},
  );
  expect(links.urlOf({ id: 3, host: '::1', port: 2, rack: null })).toBe('ws://[::1]:2');
});

test('oneAddress requires exactly one bootstrap address', () => {
  expect(() => new Odradek({ bootstrap: 'ws://a:1,ws://b:1', oneAddress: true })).toThrow(
    'must be a single address',
  );
});
