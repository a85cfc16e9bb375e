/** The records that locate stray tickets, as feature level 25 writes them. Never change these texts. */

import { expect, test } from 'vitest';
import { StrayNotes } from '../../src/queues/jobs/stray-notes.ts';
import { newTrees } from '../queues/trees/support.ts';

test('pending withdrawals are read, and invalid ones are skipped', () => {
  const notes = new StrayNotes(newTrees());
  notes.load('odradek.withdrawal:7.0', Buffer.from('[["q","q.low","token",2,1,40],["q"],null]'));
  notes.load('odradek.withdrawal:9.0', Buffer.from('not JSON'));
  expect(Object.fromEntries(notes.withdrawalsAfter('', 10))).toEqual({
    'odradek.withdrawal:7.0': [
      { queue: 'q', topic: 'q.low', token: 'token', turn: 2, partition: 1, offset: 40 },
    ],
    'odradek.withdrawal:9.0': [],
  });
});

test('cleared offsets are read, and a missing or invalid one is 0', () => {
  const notes = new StrayNotes(newTrees());
  notes.load('odradek.cleared', Buffer.from('{"id":[12,"x"]}'));
  const offsetOf = notes.clearedOffsets();
  expect([offsetOf('id', 0), offsetOf('id', 1), offsetOf('id', 2), offsetOf('other', 0)]).toEqual([
    12, 0, 0, 0,
  ]);
});
