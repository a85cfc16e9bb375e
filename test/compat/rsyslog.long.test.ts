/** Tests Debian's rsyslog and its omkafka module with the configuration in docs/guides/rsyslog.md. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, test, vi } from 'vitest';
import { string } from '../../src/client/index.ts';
import { leaderOf, startCluster } from './support.ts';

const TOPIC = 'syslog';
const MESSAGES = 20_000;
/** Some devices have a clock or time zone that is this many hours ahead. */
const HOURS_AHEAD = 9;

// rsyslogd can read its config from a pipe, but not from the socket that `spawnSync` uses for stdin.
const check = `printf 'module(load="omkafka")\\n*.* /dev/null\\n' | rsyslogd -N1 -f /dev/stdin`;
const hasOmkafka = spawnSync('sh', ['-c', check]).status === 0;

/** Returns the documented rsyslog action, adapted to these brokers and this directory. */
function documentedAction(kafka: string, dir: string): string {
  const page = readFileSync(resolve(import.meta.dirname, '../../docs/guides/rsyslog.md'), 'utf8');
  const [, action] = /^```rsyslog\n(.*?)^```$/ms.exec(page) ?? [];
  const brokers = kafka.split(',').map((broker) => JSON.stringify(broker));
  return (action ?? '').replace(/broker=\[.*?\]/, `broker=[${brokers}]`).replace('/var/spool/rsyslog', dir);
}

/** The socket's file exists before rsyslog listens on it. */
async function connected(socketPath: string): Promise<Socket> {
  const socket = connect(socketPath);
  await once(socket, 'connect');
  return socket;
}

/** Writes the messages as a device does, and kills the leader of a partition when half of them are written. */
async function log(socket: Socket, onHalf: () => Promise<unknown>): Promise<void> {
  const ahead = new Date(Date.now() + HOURS_AHEAD * 3_600_000).toISOString();
  for (let number = 0; number < MESSAGES; number++) {
    const time = number % 10 === 0 ? ahead : new Date().toISOString();
    if (!socket.write(`<13>1 ${time} device app - - - message ${number}\n`)) await once(socket, 'drain');
    if (number === MESSAGES / 2) await onHalf();
  }
  socket.end();
  await once(socket, 'close');
}

test.skipIf(!hasOmkafka)(
  'rsyslog loses no message when a leader is killed, nor one of a device whose clock is wrong (needs rsyslog-kafka)',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-rsyslog-'));
    const cluster = await startCluster();
    const configs = { 'message.timestamp.type': 'LogAppendTime' };
    await cluster.client.admin().createTopic({ name: TOPIC, partitions: 3, configs });
    const socketPath = join(dir, 'log');
    const input = `module(load="imptcp")\ninput(type="imptcp" path="${socketPath}")\n`;
    writeFileSync(join(dir, 'rsyslog.conf'), input + documentedAction(cluster.kafka, dir));
    const args = ['-n', '-f', join(dir, 'rsyslog.conf'), '-i', join(dir, 'pid')];
    const rsyslog = spawn('rsyslogd', args, { stdio: 'inherit' });
    const ended = once(rsyslog, 'close');
    try {
      const socket = await vi.waitFor(() => connected(socketPath), { timeout: 30_000 });
      await log(socket, async () => (await leaderOf(cluster, TOPIC)).end('kill'));

      const consumer = cluster.client.consumer({ group: 'logs', value: string, autoOffsetReset: 'earliest' });
      consumer.subscribe(TOPIC);
      const numbers = new Set<string | undefined>();
      const read = async () => {
        for (const { value } of await consumer.poll())
          numbers.add(/device app message (\d+)/.exec(value ?? '')?.[1]);
        return numbers.size;
      };
      await expect.poll(read, { timeout: 40_000, interval: 0 }).toBe(MESSAGES);
      expect(numbers).not.toContain(undefined);
    } finally {
      rsyslog.kill('SIGKILL');
      await ended;
      await cluster.stop();
      rmSync(dir, { recursive: true, force: true });
    }
  },
  120_000,
);
