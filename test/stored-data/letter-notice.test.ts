/** The fixture is the first notice that an owner has committed with a dead letter. Never regenerate it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { decodeCommand } from '../../src/queues/protocol/job-tracking.ts';
import { JOB_COMMAND } from '../../src/queues/protocol/messages/update-jobs.ts';
import { CONTENT, TableWorld } from '../queues/jobs/table-world.ts';

test('the notice of a dead letter ends its writing', () => {
  const world = new TableWorld(true);
  world.execute({
    type: JOB_COMMAND.add,
    id: 'a',
    token: 't',
    jobs: [CONTENT, { ...CONTENT, parent: 0, id: 'b' }],
  });
  world.execute({ type: JOB_COMMAND.cancel, id: 'b', token: 'u' });
  const job = world.table.store.byId('a');
  expect(job?.unsent?.destination).toBe('dlq.q');
  const { hex } = JSON.parse(readFileSync(join(import.meta.dirname, 'letter-notice-1.json'), 'utf8'));
  world.table.execute(decodeCommand(Buffer.from(hex, 'hex')), true);
  expect(job).toMatchObject({ state: 'failed', isDead: true, unsent: undefined });
});
