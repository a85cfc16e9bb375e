/** The fixture is the first status that names the position which a ticket has left. Never regenerate it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { TableWorld } from '../queues/jobs/table-world.ts';

test('a postponed job keeps its due time and the former position of its ticket', () => {
  const { table } = new TableWorld(true);
  const value = readFileSync(join(import.meta.dirname, 'moved-ticket-1.json'));
  table.store.load('a', { value, headers: [], timestamp: 0 });
  table.takeOver();
  expect(table.takeEffects().issuedOrder).toBe(0);
  expect(table.store.byId('a')).toMatchObject({
    state: 'delayed',
    dueAt: 61_000,
    offset: -1,
    movedFrom: { partition: 0, offset: 0 },
  });
});
