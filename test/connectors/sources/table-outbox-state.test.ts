import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  isDelivered,
  type OutboxState,
  type RowIdentity,
  withBatch,
  withoutRowsFrom,
} from '../../../src/connectors/sources/table-outbox/state.ts';

const step = fc.tuple(
  fc.constantFrom(
    'insert',
    'insert',
    'insert',
    'commit',
    'commit',
    'deliver',
    'deliver',
    'failover',
    'rewind',
  ),
  fc.nat(5),
);

test('the state holds exactly the delivered rows, through late commits, failovers and rewinds', async () => {
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    let state: OutboxState = { version: 1, micros: 0, delivered: [] };
    let server = 1;
    let open: RowIdentity[] = [];
    const committed: RowIdentity[] = [];
    const delivered = new Set<RowIdentity>();
    const highest = () => Math.max(0, ...[...committed, ...open].map(({ id }) => Number(id)));
    for (const [kind, n] of steps) {
      if (kind === 'insert') open.push({ id: BigInt(highest() + 1), server, xid: highest() + 1 });
      else if (kind === 'commit') committed.push(...open.splice(n % open.length, 1));
      else if (kind === 'failover') {
        // The standby lacks the last commits, and reuses their ids.
        committed.length = Math.max(0, committed.length - n);
        open = [];
        server++;
      } else if (kind === 'rewind') {
        const id = BigInt(highest() - n);
        state = withoutRowsFrom(state, id, 0);
        for (const row of delivered) if (row.id >= id) delivered.delete(row);
      } else {
        const waiting = committed.filter((row) => !delivered.has(row)).sort((a, b) => Number(a.id - b.id));
        const batch = waiting.slice(0, n);
        const xmax = Math.max(0, ...committed.map(({ xid }) => xid)) + 1;
        const running = open.map(({ xid }) => xid).filter((xid) => xid < xmax);
        state = withBatch(state, batch, { server, micros: 0, xmax, running, prepared: [] });
        for (const row of batch) delivered.add(row);
      }
      expect([...committed, ...open].filter((row) => isDelivered(state, row) !== delivered.has(row))).toEqual(
        [],
      );
    }
  });
  await fc.assert(property, { numRuns: 300 });
});
