/** Debian's mosquitto forwards device messages to docs/examples/mqtt-gateway.mjs, as in docs/guides/mqtt.md. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { isListening } from '../../src/cli/cluster/readiness.ts';
import { string } from '../../src/client/index.ts';
import { leaderOf, startCluster } from './support.ts';

const root = resolve(import.meta.dirname, '../..');
const DEVICES = ['north', 'south', 'east'];
/** The number of messages per device before the leader and gateway are killed, and again afterwards. */
const MESSAGES = 1_000;

// Use `which`, because `mosquitto_pub` without arguments exits with 1.
const hasMosquitto = ['mosquitto_pub', 'mosquitto'].every((name) => spawnSync('which', [name]).status === 0);

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** Starts a program that is killed after the test. Resolves on its first output. */
async function start(command: string, args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  const child = spawn(command, args, { cwd: root, env: { ...process.env, ...env } });
  const ended = once(child, 'close');
  const kill = () => {
    child.kill('SIGKILL');
    return ended;
  };
  closing.push(kill);
  await Promise.race([once(child.stdout, 'data'), once(child.stderr, 'data'), ended]);
  return { kill };
}

test.skipIf(!hasMosquitto)(
  'device messages arrive in order although a leader and the gateway are killed (needs mosquitto)',
  async () => {
    const cluster = await startCluster();
    closing.push(() => cluster.stop());
    const dir = mkdtempSync(join(tmpdir(), 'odradek-mqtt-'));
    closing.push(() => rmSync(dir, { recursive: true, force: true }));
    const basePort = await freeBasePort(2);
    const [devicesPort, gatewayPort] = [`${basePort + 1}`, `${basePort + 2}`];

    const env = { BOOTSTRAP: cluster.bootstrap, PORT: gatewayPort };
    const startGateway = () => start(process.execPath, ['docs/examples/mqtt-gateway.mjs'], env);
    const gateway = await startGateway();

    const page = readFileSync(join(root, 'docs/guides/mqtt.md'), 'utf8');
    const [, bridge = ''] = /^```conf\n(connection .*?)^```$/ms.exec(page) ?? [];
    const listener = `listener ${devicesPort} 127.0.0.1\nallow_anonymous true\n`;
    writeFileSync(join(dir, 'conf'), listener + bridge.replace(/(?<=127.0.0.1:)\d+/, gatewayPort));
    await start('mosquitto', ['-c', join(dir, 'conf')]);
    await expect.poll(() => isListening('127.0.0.1', Number(devicesPort))).toBe(true);

    const lines = (from: number) =>
      Array.from({ length: MESSAGES }, (_, index) => `${from + index}\n`).join('');
    const devices = DEVICES.map((name) => {
      const args = ['-p', devicesPort, '-i', name, '-t', `sensors/${name}`, '-q', '1', '-l'];
      const device = spawn('mosquitto_pub', args, { stdio: ['pipe', 'inherit', 'inherit'] });
      device.stdin.write(lines(0));
      return device;
    });
    const consumer = cluster.client.consumer({
      group: 'measurements',
      key: string,
      value: string,
      autoOffsetReset: 'earliest',
    });
    consumer.subscribe('devices');
    const read = new Map<string | null, string[]>();
    const poll = async () => {
      for (const { key, value } of await consumer.poll()) {
        const values = read.get(key) ?? [];
        read.set(key, values);
        // Delivery is at least once, so ignore duplicates.
        if (value !== null && !values.includes(value)) values.push(value);
      }
      return [...read.values()].reduce((sum, values) => sum + values.length, 0);
    };
    await expect.poll(poll, { timeout: 20_000, interval: 0 }).toBeGreaterThan(MESSAGES);
    await (await leaderOf(cluster, 'devices')).end('kill');
    await gateway.kill();
    await startGateway();
    for (const device of devices) device.stdin.end(lines(MESSAGES));

    const all = Array.from({ length: 2 * MESSAGES }, (_, index) => `${index}`);
    await expect.poll(poll, { timeout: 40_000, interval: 0 }).toBe(DEVICES.length * all.length);
    for (const name of DEVICES) expect(read.get(`sensors/${name}`)).toEqual(all);
  },
  120_000,
);
