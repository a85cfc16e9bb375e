import { expect, test } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { Logger } from '../../../src/core/platform/ports.ts';
import { startCluster } from '../../../src/testing/index.ts';

test('moves out of a compressed batch and records near retention appear in /metrics', async () => {
  await using cluster = await startCluster({ config: { limits: { retentionCheckMs: 100 } } });
  const client = cluster.client();
  const queue = client.queue('jobs');
  const metric = async (name: string) => {
    const page = await (await fetch(`${cluster.node(1).url.replace('ws', 'http')}/metrics`)).text();
    return Number(
      new RegExp(`^odradek_share_${name}\\{group="jobs",topic="jobs".*\\} (\\d+)$`, 'm').exec(page)?.[1] ?? 0,
    );
  };
  const eventually = (name: string) => expect.poll(() => metric(name));
  await queue.configure({ backoff: { type: 'fixed', delayMs: 3_600_000 } });
  await client.admin().alterConfigs('jobs', { 'retention.ms': 3_600_000 });
  const timestamp = Date.now() - 2_000_000;
  const values = ['dead', 'dead', 'retry'].map((value) => JSON.stringify(value).padEnd(1_000));
  await client
    .producer({ compression: 'gzip' })
    .sendMany(values.map((value) => ({ topic: 'jobs', value, timestamp })));
  await eventually('records_near_retention').toBe(3);
  const enable = (value: boolean) =>
    client.admin().alterConfigs('dlq.jobs', { 'errors.deadletterqueue.group.enable': value });
  await enable(false);
  queue.work(({ value }) =>
    Promise.reject(value === 'dead' ? new UnrecoverableError('bad') : new Error('down')),
  );
  await eventually('move_failures_total').toBeGreaterThan(0);
  await enable(true);
  await eventually('dead_letters_total').toBe(2);
  await eventually('delayed_retries_total').toBe(1);
  await eventually('records_near_retention').toBe(0);
});

test('a node counts and logs dead letters, including a parent that no worker has run', async () => {
  const lines: object[] = [];
  const info = (fields: object, message: string) => {
    if (message.startsWith('Wrote dead letters')) lines.push(fields);
  };
  const logger: Logger = { ...silentLogger, info, child: () => logger };
  await using cluster = await startCluster({ logger });
  const client = cluster.client();
  const counted = async (group: string) => {
    const page = await (await fetch(`${cluster.node(1).url.replace('ws', 'http')}/metrics`)).text();
    const series = new RegExp(`^odradek_share_dead_letters_total\\{group="${group}".*\\} (\\d+)$`, 'gm');
    return [...page.matchAll(series)].reduce((sum, [, count]) => sum + Number(count), 0);
  };
  client.queue('children').work(() => Promise.reject(new UnrecoverableError('bad')));
  const parents = client.queue('parents');
  await parents.addFlow({ jobId: 'parent', value: 1, children: [{ queue: 'children', value: 2 }] });
  await expect.poll(async () => (await parents.deadLetters.list()).letters).toHaveLength(1);
  for (const group of ['children', 'parents']) {
    await expect.poll(() => counted(group), { message: group }).toBe(1);
    expect(lines).toContainEqual(expect.objectContaining({ group, count: 1 }));
  }
  expect(lines).toContainEqual(expect.objectContaining({ id: 'parent' }));
});
