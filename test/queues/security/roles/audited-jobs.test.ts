/** Changes to the jobs of others that look like adding or working. */

import { expect, test } from 'vitest';
import { JOB_COMMAND, UpdateJobs } from '../../../../src/queues/protocol/messages/update-jobs.ts';
import { withRoles } from '../../../core/security/roles/support.ts';
import { recordingLogger } from '../../../core/transport/support/recording-logger.ts';
import { HOUR_MS } from '../../../integrations/bullmq/support.ts';

test("a lease does not pass the rewrite of BullMQ's job off as work", async () => {
  const { root, bull } = await withRoles({});
  const mail = bull().queue('mail');
  await mail.add('theirs', 1, { jobId: 'a' });
  const jobs = [
    { queue: 'mail', topic: 'mail', key: null, value: new TextEncoder().encode('2'), headers: [] },
  ];
  const send = async (type: number, token: string, lease = '') =>
    (
      await root.internalCluster().sendAny(
        UpdateJobs,
        {
          topic: 'mail.status',
          commands: [
            { type, id: 'a', token, lease, request: type === JOB_COMMAND.add ? '' : `r${lease}`, jobs },
          ],
        },
        0,
      )
    ).results[0];
  const token = (await send(JOB_COMMAND.add, 'duplicate'))?.text ?? '';
  await send(JOB_COMMAND.update, token, 'x');
  expect((await mail.getJob('a'))?.data).toBe(1);
  await send(JOB_COMMAND.update, token);
  expect((await mail.getJob('a'))?.data).toBe(2);
});

test('an addition that may replace a job is audited', async () => {
  const { logger, lines } = recordingLogger();
  const { root, bull } = await withRoles({}, { logger });
  const calls = () => lines.map(({ fields }) => fields).filter((fields) => 'call' in fields);
  const add = async (replace: boolean) => {
    await root.queue('mail').add('private', { jobId: 'a', replace });
    await root.queue('mail').add('private', { deduplication: { id: 'b' }, delayMs: HOUR_MS, replace });
    await bull()
      .queue('mail')
      .add('job', 'private replaces', { delay: HOUR_MS, deduplication: { id: 'c', replace } });
  };
  await add(false);
  expect(calls()).toEqual([]);
  await add(true);
  expect(calls()).toMatchObject(
    ['a', 'b', 'c'].map((id) => ({ audit: 'changed', call: 'replace', detail: { calls: [{ id }] } })),
  );
  expect(JSON.stringify(calls())).not.toContain('private');
});
