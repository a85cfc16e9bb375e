import { expect, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { NodeDirectory } from '../../../src/core/client/cluster/node-directory.ts';

test.each([
  ['by the scheme of the bootstrap address', 'wss://a:1', false, 'wss://b:2'],
  ['by its path, as behind a reverse proxy', 'wss://a/odradek', false, 'wss://b:2/odradek'],
  ['by that address alone', 'wss://a/odradek', true, 'wss://a/odradek?node=3'],
])('a node is reached %s', (_, bootstrap, oneAddress, url) => {
  const nodes = new NodeDirectory([bootstrap], { oneAddress } as never);
  nodes.add({ nodeId: 3, host: 'b', port: 2 });
  expect(nodes.urlOf(3)).toBe(url);
});

test('an IPv6 address gets brackets', () => {
  const nodes = new NodeDirectory(['ws://a:1'], {} as never);
  nodes.add({ nodeId: 3, host: '::1', port: 2 });
  expect(nodes.urlOf(3)).toBe('ws://[::1]:2');
});

test('oneAddress requires exactly one bootstrap address', () => {
  expect(() => new Odradek({ bootstrap: 'ws://a:1,ws://b:1', oneAddress: true })).toThrow(
    'must be a single address',
  );
});
