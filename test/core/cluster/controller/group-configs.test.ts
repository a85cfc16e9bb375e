import { expect, test } from 'vitest';
import { IncrementalAlterConfigs } from '../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { Harness } from './support/harness.ts';

const ALL_BROKERS = { resourceType: 4, resourceName: '' };
const GROUP = { resourceType: 32, resourceName: 'g' };

/** Sets one config, and returns the error message. */
async function set(h: Harness, resource: typeof GROUP, name: string, value: string) {
  const resources = [{ ...resource, configs: [{ name, configOperation: 0, value }] }];
  return (await h.call(IncrementalAlterConfigs, { resources, validateOnly: false })).responses[0]
    ?.errorMessage;
}

test.each([
  ['group.share.delivery.count.limit', ALL_BROKERS],
  ['streams.initial.rebalance.delay.ms', GROUP],
  ['consumer.assignment.interval.ms', GROUP],
  ['streams.assignment.interval.ms', GROUP],
  ['group.consumer.assignment.interval.ms', ALL_BROKERS],
  ['group.streams.assignment.interval.ms', ALL_BROKERS],
])('%s requires feature level 20, and is stored in its canonical form', async (name, resource) => {
  const h = new Harness();
  await h.start(1, { catalogueVersion: 19 });
  expect(await set(h, resource, name, '3')).toContain('feature level 20');
  await h.start(1);
  expect(await set(h, resource, name, ' +3 ')).toBeNull();
  expect((h.image.brokerConfigs.get(-1) ?? h.image.groupConfigs.get('g')?.overrides)?.get(name)).toBe('3');
});

test.each([
  ['streams.acceptable.recovery.lag', '9223372036854775807'],
  ['streams.task.offset.interval.ms', '20000'],
])('%s=%s requires feature level 20', async (name, value) => {
  const h = new Harness();
  await h.start(1, { catalogueVersion: 19 });
  expect(await set(h, GROUP, 'streams.acceptable.recovery.lag', '2147483647')).toBeNull();
  expect(await set(h, GROUP, name, value)).toContain('feature level 20');
  await h.start(1);
  expect(await set(h, GROUP, name, value)).toBeNull();
});

test("a group's timeouts are validated against the defaults, which apply only cluster-wide", async () => {
  const h = new Harness();
  await h.start(1);
  const interval = 'group.streams.heartbeat.interval.ms';
  expect(await set(h, GROUP, 'streams.session.timeout.ms', '2000')).toContain('must be below');
  expect(await set(h, { ...ALL_BROKERS, resourceName: '1' }, interval, '500')).toContain('cluster-wide');
  expect(await set(h, ALL_BROKERS, interval, '5')).toContain('from 100 to 3600000');
  expect(await set(h, ALL_BROKERS, interval, '500')).toBeNull();
  expect(await set(h, GROUP, 'streams.session.timeout.ms', '2000')).toBeNull();
});
