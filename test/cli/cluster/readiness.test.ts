import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { isListening } from '../../../src/cli/cluster/readiness.ts';

const ip = (...args: string[]) => execFileSync('ip', args, { stdio: 'pipe' });

/** Adds a network that silently drops all packets, using addresses that RFC 5737 reserves for documentation. */
function addSilentNetwork(name: string): string | undefined {
  if (process.getuid?.() !== 0) return 'it needs root, for a network of its own';
  try {
    ip('link', 'add', name, 'type', 'veth', 'peer', 'name', `${name}-end`);
    ip('addr', 'add', '203.0.113.1/24', 'dev', name);
    ip('link', 'set', `${name}-end`, 'up');
    ip('link', 'set', name, 'arp', 'off', 'up');
    return undefined;
  } catch (error) {
    return `it needs a network of its own: ${String(error)}`;
  }
}

test('probing an unreachable host fails long before the kernel times out', async (context) => {
  const name = `lost${process.pid}`;
  const missing = addSilentNetwork(name);
  if (missing !== undefined) return context.skip(missing);
  try {
    expect(await isListening('203.0.113.2', 7001)).toBe(false);
  } finally {
    ip('link', 'del', name);
  }
});
