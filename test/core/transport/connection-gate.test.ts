import { expect, test } from 'vitest';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ConnectionGate, PROBATION_SOCKETS_MAX } from '../../../src/core/transport/limits/connection-gate.ts';
import {
  ConnectionLimiter,
  type ConnectionLimits,
} from '../../../src/core/transport/limits/connection-limiter.ts';

const UNLIMITED: ConnectionLimits = {
  connectionsMax: 1e6,
  connectionsPerAddressMax: 1e6,
  connectionRateMax: 1e6,
  connectionRatePerAddressMax: 1e6,
  connectionsPerPrincipalMax: 1e6,
  connectionRatePerPrincipalMax: 1e6,
  loginTimeoutMs: 1e6,
  bytesBeforeLoginMax: 1e6,
  requestBytesMax: 1e6,
};

function gateWith(limits: Partial<ConnectionLimits>) {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('server').platform;
  const refused: string[] = [];
  const open = new Set<string>();
  const gate = new ConnectionGate({
    clock,
    timers,
    limiter: new ConnectionLimiter(),
    limitsOf: () => ({ ...UNLIMITED, ...limits }),
    probationMs: 2000,
    onRefused: (limit) => refused.push(limit),
  });
  let port = 0;
  const enter = (address: string) => {
    const remote = `${address}:${++port}`;
    open.add(remote);
    return { remote, slot: gate.enter(remote, () => open.delete(remote)) };
  };
  return { world, enter, open, refused };
}

test('an address may keep only a few over-limit sockets, and only briefly', async () => {
  const { world, enter, open, refused } = gateWith({ connectionsPerAddressMax: 5 });
  const sockets = Array.from({ length: 300 }, () => enter('a'));
  expect(open.size).toBe(5 + 16);
  sockets[0]?.slot.release();
  sockets[0]?.slot.release();
  expect([enter('a').slot.exceeded, enter('a').slot.exceeded]).toEqual([
    undefined,
    'connectionsPerAddressMax',
  ]);
  await world.run(3000);
  expect(refused).toEqual(new Array(296).fill('connectionsPerAddressMax'));
});

test('a flood from other addresses does not end the probation of a node', async () => {
  const { world, enter, open } = gateWith({ connectionsMax: 2 });
  const flood = () => {
    for (let count = 0; count < 1000; count++) enter(`flood-${count % 20}`);
  };
  flood();
  const node = enter('node');
  expect(node.slot.exceeded).toBe('connectionsMax');
  flood();
  expect(open.size).toBe(2 + PROBATION_SOCKETS_MAX);
  node.slot.admitAsPeer();
  await world.run(3000);
  expect([open.size, open.has(node.remote), node.slot.exceeded]).toEqual([3, true, undefined]);
});

test('inter-node connections do not count against the per-address limit', () => {
  const { enter } = gateWith({ connectionsPerAddressMax: 1 });
  for (let count = 0; count < 3; count++) enter('a').slot.admitAsPeer();
  expect([enter('a').slot.exceeded, enter('a').slot.exceeded]).toEqual([
    undefined,
    'connectionsPerAddressMax',
  ]);
});
