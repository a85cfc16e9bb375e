import { expect, test } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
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
