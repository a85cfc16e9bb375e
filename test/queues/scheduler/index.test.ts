import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DelayIndex } from '../../../src/queues/scheduler/delay-index.ts';
import {
  type DueRow,
  DueTable,
  digestOf,
  ROW_STATE,
  type RowState,
} from '../../../src/queues/scheduler/due-table.ts';

const byDue = (a: DueRow, b: DueRow) => a.dueMs - b.dueMs || a.offset - b.offset;

test('the due table agrees with a sorted list while it grows and shrinks', async () => {
  const step = fc.tuple(
    fc.constantFrom('add', 'add', 'add', 'delete', 'held', 'blocked', 'ready', 'unblock'),
    fc.nat(120),
    fc.nat(20),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400, size: 'max' }), (steps) => {
      const table = new DueTable();
      const model = new Map<string, { row: DueRow; state: RowState }>();
      const rows = (state?: RowState) =>
        [...model.values()]
          .filter((each) => each.state === (state ?? each.state))
          .map(({ row }) => row)
          .sort(byDue);
      const run = ([action, n, dueMs]: (typeof steps)[number], offset: number) => {
        // Few distinct first words cause long probe sequences, which wrap around the end of the buckets.
        const id = digestOf(-(n % 7), n, 0);
        const known = model.get(id);
        if (action === 'add' || action === 'delete') {
          table.delete(id);
          model.delete(id);
          if (action === 'delete') return;
          const row = { id, dueMs, offset, sizeBytes: n, tag: (n % 5) - 2 };
          table.add(row);
          model.set(id, { row, state: ROW_STATE.ready });
        } else if (action === 'unblock') {
          table.unblock();
          for (const row of rows(ROW_STATE.blocked)) model.set(row.id, { row, state: ROW_STATE.ready });
        } else if (known) {
          table.setState(id, ROW_STATE[action]);
          known.state = ROW_STATE[action];
        }
      };
      steps.forEach(run);
      expect(table.blocked).toBe(rows(ROW_STATE.blocked).length);
      const later = rows().filter(({ dueMs }) => dueMs >= 3);
      expect(table.page({ dueMs: 3, offset: -1 }, { count: 5, bytes: Infinity })).toEqual({
        offsets: later.slice(0, 5).map(({ offset }) => offset),
        more: later[5] && later[4],
      });
      expect(table.idsWith(-1)).toEqual(rows().flatMap(({ tag, id }) => (tag === -1 ? id : [])));
      const retries = table.page({ dueMs: 3, offset: -1 }, { count: 999, bytes: Infinity, only: 'retries' });
      expect(retries.offsets).toEqual(later.flatMap(({ tag, offset }) => (tag > 0 ? offset : [])));
      for (const row of rows(ROW_STATE.ready)) {
        expect(table.first()).toEqual(row);
        table.delete(row.id);
      }
      expect(table.first()).toBeUndefined();
      for (const row of rows(ROW_STATE.held)) expect(table.get(row.id)).toEqual(row);
    }),
    { numRuns: 50 },
  );
});

test.each([2_000, 50_000])('a page of a table of %i rows is found by a binary search', (size) => {
  const table = new DueTable();
  const rows = Array.from({ length: size }, (_, offset) => ({
    id: digestOf(Math.imul(offset, 0x9e3779b1), 0, 0),
    dueMs: (offset * 7_919) % 1_009,
    offset,
    sizeBytes: 1,
    tag: 0,
  }));
  for (const row of rows) table.add(row);
  let compared = 0;
  const after = {
    offset: -1,
    get dueMs() {
      compared++;
      return 500;
    },
  };
  expect(table.page(after, { count: 10, bytes: Infinity }).offsets).toHaveLength(10);
  expect(compared).toBeLessThan(20);
  // Deleting most rows merges the chunks of the sorted sets.
  for (const { id, offset } of rows) if (offset % 10 > 0) table.delete(id);
  const left = rows.filter(({ offset, dueMs }) => offset % 10 === 0 && dueMs >= 500).sort(byDue);
  expect(table.page(after, { count: size, bytes: Infinity }).offsets).toEqual(
    left.map(({ offset }) => offset),
  );
});

test('the index holds what compaction would keep, however transactions interleave', async () => {
  const step = fc.tuple(
    fc.constantFrom('write', 'write', 'tombstone', 'commit', 'abort'),
    fc.integer({ min: -1, max: 2 }),
    fc.nat(2),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const index = new DelayIndex(new Uint8Array(8));
      const log: { id: string; offset: number; transaction: number; isJob: boolean; outcome: string }[] = [];
      const run = ([action, transaction, key]: (typeof steps)[number], offset: number) => {
        if (action === 'commit' || action === 'abort') {
          index.endTransaction(transaction, action === 'commit');
          for (const each of log)
            if (each.transaction === transaction && each.outcome === 'open') each.outcome = action;
          return;
        }
        const id = index.digest(Uint8Array.of(key));
        const isJob = action === 'write';
        const entry = { kind: 'job', id, offset, dueMs: 1, sizeBytes: 1, tag: 0 } as const;
        index.apply({ id, offset, transaction, isMove: false, entry: isJob ? entry : undefined });
        log.push({ id, offset, transaction, isJob, outcome: transaction < 0 ? 'commit' : 'open' });
      };
      const ends = [0, 1, 2].map((transaction): (typeof steps)[number] => ['abort', transaction, 0]);
      for (const [offset, each] of [...steps, ...ends].entries()) {
        run(each, offset);
        const newest = new Map(
          log.filter(({ outcome }) => outcome !== 'abort').map((write) => [write.id, write]),
        );
        const due = log.filter(
          (write) => newest.get(write.id) === write && write.isJob && write.outcome === 'commit',
        );
        const taken = index.take(1);
        expect(taken.map((entry) => entry.offset)).toEqual(due.map((write) => write.offset));
        for (const entry of taken) index.release(entry);
      }
      expect(index.size).toBe(index.take(1).length);
    }),
  );
});
