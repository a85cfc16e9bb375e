import { expect, test } from 'vitest';
import { machineLayout } from '../../../src/cli/machine/layout.ts';
import { resolveConfig } from '../../../src/core/server/config/config-sources.ts';

function configsOf(count: number, ...settings: string[]) {
  const set = ['nodeId=2', 'dataDir=/data', 'voters=1@a:7001,2@b:7001,3@c:7001', ...settings];
  return machineLayout(resolveConfig({ set }).config, count, 'b').map(
    (node) => resolveConfig({ set: [...set, ...node.settings] }).config,
  );
}

test('the first node is the configured one, and the others get their own id, ports and directory', () => {
  const listener = ['encoding=kafka', 'port=9500', 'advertisedPort=443'].map(
    (each) => `listeners.out.${each}`,
  );
  expect(configsOf(2, 'kafka.port=9092', 'healthPort=0', 'bootstrapAlone=true', ...listener)).toMatchObject([
    { nodeId: 2, dataDir: '/data', port: 7001, machine: 'b', bootstrapAlone: true },
    {
      nodeId: 1002,
      dataDir: '/data/node-1002',
      port: 7002,
      healthPort: 0,
      kafka: { port: 9093 },
      listeners: { out: { port: 9501, advertisedPort: 444 } },
      machine: 'b',
      bootstrapAlone: false,
    },
  ]);
});

test('a configured machine name is kept', () => {
  expect(configsOf(2, 'machine=big').map(({ machine }) => machine)).toEqual(['big', 'big']);
});

test.each([
  ['healthPort=7003', 'the ports 7001 to 7003 for port, but healthPort is 7003'],
  ['kafka.port=65534', 'choose a lower port'],
  ['nodeId=1001', 'a nodeId below 1000'],
])('%s is rejected for three nodes', (setting, message) => {
  expect(() => configsOf(3, setting)).toThrow(message);
});
