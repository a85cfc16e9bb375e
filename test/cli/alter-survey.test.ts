/** What `odradek topics alter` finds out before it acts. */

import { expect, test } from 'vitest';
import { surveyChange, type TopicChange } from '../../src/cli/alter/survey.ts';
import { validateChange } from '../../src/cli/alter/validate.ts';
import { SINK_COMMIT } from '../../src/core/client/sink-commits.ts';
import { count, json, type StreamsApp } from '../../src/streams/index.ts';
import { setUp } from '../streams/runtime/support.ts';

const APPS: Record<string, (app: StreamsApp) => void> = {
  keyed: (app) => app.stream('in').groupByKey().aggregate('n', count()).to('view'),
  regrouped: (app) =>
    app
      .stream('in')
      .groupBy(() => 'all')
      .aggregate('n', count()),
  rows: (app) => app.table('in', { key: json() }),
};

test('each change names exactly those whom it harms', async () => {
  const t = await setUp({ in: 1 });
  await t.send(['1']);
  for (const [applicationId, build] of Object.entries(APPS)) {
    const instance = t.launch(build, { applicationId }, 2027);
    await t.wait(2_000);
    await instance.stop();
  }
  const at = { topic: 'in', partition: 0 };
  await t.run(t.admin.alterOffsets('archive', [{ ...at, offset: 1, metadata: SINK_COMMIT }]));
  await t.run(t.admin.alterOffsets('behind', [{ ...at, offset: 0 }]));
  const { clock } = t.program('cli').machine.platform;
  const harmed = async (topic: string, partitions?: number, configs: TopicChange['configs'] = {}) => {
    const { harms, gaps } = await t.run(
      surveyChange(t.client, { topic, partitions, configs }, () => clock.wallMs()),
    );
    expect(gaps).toEqual([]);
    return harms.map(({ kind, name }) => `${kind} ${name}`).join(', ');
  };
  expect(await harmed('in', 2)).toBe('sink archive, application keyed, application rows');
  expect(await harmed('in', 1, { 'retention.ms': '-1', 'segment.ms': '1' })).toBe('');
  expect(await harmed('in', 1, { 'retention.ms': '3600000' })).toBe('application rows');
  expect(await harmed('in', 1, { 'retention.ms': '1000' })).toBe('group behind, application rows');
  expect(await harmed('in', 1, { 'cleanup.policy': 'compact' })).toBe('group behind');
  expect(await harmed('view', 50)).toBe('application keyed, table view');
  expect(await harmed('view', 1, { 'retention.ms': '1000' })).toBe('');
  expect(await harmed('view', 1, { 'cleanup.policy': null })).toBe('application keyed, table view');
  expect(await harmed('keyed-n-changelog', 1, { 'cleanup.policy': 'delete' })).toContain('application keyed');
  expect(await harmed('regrouped-n-repartition', 1, { 'retention.ms': null })).toBe('application regrouped');
  await t.run(t.admin.alterOffsets('regrouped', [{ ...at, offset: 1, metadata: 'streams/1  > @n' }]));
  expect(await harmed('in', 2)).toContain('application regrouped');
});

test('what the caller may not see is reported as unchecked', async () => {
  const t = await setUp({ in: 1 }, 1, { security: { acls: true, allowEveryoneIfNoAclFound: true } });
  await t.run(
    t.admin.createAcls([
      { principal: 'User:*', resource: 'topic', name: 'in', permission: 'allow', operation: 'alter' },
    ]),
  );
  expect(await t.run(surveyChange(t.client, { topic: 'in', partitions: 2, configs: {} }, () => 0))).toEqual({
    harms: [],
    gaps: [expect.stringContaining('the configs could not be checked')],
  });
});

test('a dry run fails as the change would, and changes nothing', async () => {
  const t = await setUp({ in: 2 });
  const validate = (partitions: number, retention: string) =>
    t.run(validateChange(t.client, { topic: 'in', partitions, configs: { 'retention.ms': retention } }));
  await expect(validate(1, '12345')).rejects.toMatchObject({ code: 'INVALID_PARTITIONS' });
  await expect(validate(3, 'soon')).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
  for (const partitions of [4, 3]) await validate(partitions, '12345');
  expect(JSON.stringify(await t.run(t.admin.describeConfigs({ topic: 'in' })))).not.toContain('12345');
});
