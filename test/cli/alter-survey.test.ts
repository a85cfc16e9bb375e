/** What `odradek topics alter` finds out before it acts. */

import { expect, test } from 'vitest';
import { surveyChange, type TopicChange } from '../../src/cli/alter/survey.ts';
import { SINK_COMMIT } from '../../src/client/sink-commits.ts';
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
