/** The first offset metadata that shows a write of a sink. A later release must read it. */
import { expect, test } from 'vitest';
import { sinkOf } from '../../src/connectors/runtime/list/describe.ts';
import { deferredOf, isSinkCommit, showsWrite } from '../../src/core/client/sink-commits.ts';

const WRITTEN = 'sink deferred: 0';
const FAILED = 'sink failed: STORE_REFUSES: Correct it. (The sink has written records before.)';

test('the metadata shows a write, and no deferred records', () => {
  for (const metadata of [WRITTEN, FAILED])
    expect([showsWrite(metadata), isSinkCommit(metadata), deferredOf(metadata)]).toEqual([true, true, 0]);
});

test('the metadata of 1.0.0 shows no write', () => {
  const released = [
    'sink',
    'sink deferred: 2',
    'dead letters since 7',
    'sink failed: STORE_REFUSES: Correct it.',
  ];
  expect(released.filter(showsWrite)).toEqual([]);
});

test('the list of connectors shows only the failure', () => {
  const problemsOf = (processes: number, metadata: string) =>
    sinkOf('g', processes, [{ topic: 't', partition: 0, offset: 1, leaderEpoch: -1, metadata }], 0).problems;
  expect(problemsOf(1, WRITTEN)).toEqual([]);
  expect(problemsOf(0, FAILED)).toMatchObject([{ cause: 'STORE_REFUSES', repair: 'Correct it.' }]);
});
