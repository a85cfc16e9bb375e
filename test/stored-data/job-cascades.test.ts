/** The records of incomplete cascades, as feature level 23 writes them. Never change these texts. */

import { expect, test } from 'vitest';
import { TrackedStore } from '../../src/queues/jobs/tracked-store.ts';
import { ClaimWorld } from '../queues/jobs/claims/claim-world.ts';
import { newTrees } from '../queues/trees/support.ts';

const recordOf = (text: string) => ({ value: Buffer.from(text), headers: [], timestamp: 0 });

test.each(['"cancel"', '"reopen"'])('the cascade %s of a tracked job is read', (text) => {
  const store = new TrackedStore(newTrees(), () => true);
  store.load('odradek.cascade:token.3', recordOf(text));
  expect(store.nextCascade()).toEqual(['token.3', JSON.parse(text)]);
});

test('the tasks of claimable jobs are read, and the highest runs first', () => {
  const texts = [
    '{"type":"children","id":"a","token":"~1","change":"idle","prev":"waiting-children","hasKeptChild":true}',
    '{"type":"idle","id":"a","skipped":2}',
    '{"type":"parent","parent":"other:a","ids":["b"],"change":"removed"}',
    '{"type":"discard","id":"a"}',
    '{"type":"trimLog","token":"~1","keep":5}',
  ];
  const { store } = new ClaimWorld('q').load(
    texts.map((text, at) => [`odradek.claims.cascade:${12 - at}`, recordOf(text)]),
  );
  expect(texts.map(() => JSON.stringify(store.cascades.take()))).toEqual(texts);
});
