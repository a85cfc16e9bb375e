import { expect, test } from 'vitest';
import { CommittedLog } from '../../../chaos/invariants/committed-log.ts';

/** Retention has deleted 6..9 from the replicas before the checker could read it. */
function logWithGap(epochBefore = 0, epochAfter = 0) {
  const log = new CommittedLog('orders-0');
  log.add('node 1', 2, 6, `crc 1 epoch ${epochBefore}`);
  log.add('node 1', 9, 12, `crc 2 epoch ${epochAfter}`);
  return log;
}

test('a slower replica fills a gap, and the others must then agree with it', () => {
  const log = logWithGap();
  log.add('node 2', 6, 9, 'crc 3 epoch 0');
  expect(() => log.add('node 3', 6, 9, 'crc 4 epoch 0')).toThrow('others 6..9 crc 3');
  expect(() => log.add('node 3', 10, 12, 'crc 5 epoch 0')).toThrow('committed logs differ');
});

test.each([
  [5, 7],
  [6, 10],
  [3, 4],
  [0, 13],
  [2, 5],
  [11, 14],
])('the batch %i..%i conflicts with one that it overlaps', (baseOffset, endOffset) => {
  expect(() => logWithGap().add('node 2', baseOffset, endOffset, 'crc 1 epoch 0')).toThrow(
    'committed logs differ',
  );
});

test.each([
  { epoch: 1, conflict: 'others 2..6 crc 1 epoch 2' },
  { epoch: 11, conflict: 'others 9..12 crc 2 epoch 10' },
])('a batch of epoch $epoch cannot fill a gap between epochs 2 and 10', ({ epoch, conflict }) => {
  expect(() => logWithGap(2, 10).add('node 2', 7, 8, `crc 3 epoch ${epoch}`)).toThrow(conflict);
});

test.each([2, 3, 10])('a batch of epoch %i fills a gap between epochs 2 and 10', (epoch) => {
  expect(() => logWithGap(2, 10).add('node 2', 7, 8, `crc 3 epoch ${epoch}`)).not.toThrow();
});
