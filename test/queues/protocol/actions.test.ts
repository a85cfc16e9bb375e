import { expect, test } from 'vitest';
import { NODES_ONLY } from '../../../src/core/protocol/access/access.ts';
import { API_ACTIONS, apiActionOf } from '../../../src/core/protocol/access/actions.ts';
import { jobCallActionOf, jobCommandActionOf } from '../../../src/queues/protocol/job-actions.ts';
import { JOB_COMMAND } from '../../../src/queues/protocol/messages/update-jobs.ts';
import { declaredApis } from '../../core/protocol/support/declared-apis.ts';

const apis = [...declaredApis.values()];

test('every API has an action, and every action an API', () => {
  expect(Object.keys(API_ACTIONS).sort()).toEqual(
    apis.flatMap(({ name, action }) => (action ? [] : name)).sort(),
  );
  expect(() => apiActionOf({ name: 'New' })).toThrow('New has no action');
});

test.each(apis)('the action of $name agrees with its permissions', (api) => {
  const { action, isSensitive } = apiActionOf(api);
  expect(action === 'node').toBe(api.access === NODES_ONLY);
  if (api.access === 'everybody') expect(['session', 'view']).toContain(action);
  else if (!isSensitive && api.access.some(({ operation }) => /^(create|delete|alter)/.test(operation)))
    expect(['manage', 'copy']).toContain(action);
});

test('the action of a job call can depend on its arguments', () => {
  const configure = (...settings: string[][]) =>
    jobCallActionOf({ name: 'configure', args: JSON.stringify({ settings }) });
  const announced = [
    ['eventsMax', '10000'],
    ['version', 'bullmq:6.9.0'],
  ];
  expect(configure(...announced)).toBe('add');
  expect(configure(...announced, ['concurrency', '1'])).toBe('manage');
  expect(jobCallActionOf({ name: 'constructor', args: '{}' })).toBe('manage');
  expect(jobCommandActionOf({ type: JOB_COMMAND.update, lease: 'worker 1' })).toBe('work');
  expect(jobCommandActionOf({ type: JOB_COMMAND.update, lease: '' })).toBe('manage');
  expect(jobCommandActionOf({ type: 99, lease: '' })).toBe('manage');
});
