import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { decodeFrame, encodeFrame } from '../../src/core/cluster/raft/wal-format.ts';

const entry = (index: number, payload: Uint8Array) =>
  ({ kind: 'entry', entry: { index, epoch: 1, payload } }) as const;

test('a metadata log that reached feature level 25 keeps its format: unmarked, padded, and across sectors', () => {
  const file = new Uint8Array(gunzipSync(readFileSync(join(import.meta.dirname, 'sector-marks-1.wal.gz'))));
  const vote = {
    kind: 'hardState',
    hardState: { epoch: 1, votedFor: { id: 1, directoryId: 'd1' } },
  } as const;
  let position = 0;
  for (const frame of [
    { records: [vote, entry(1, new Uint8Array(3).fill(1))], isMarked: false, end: 60 },
    { records: [entry(2, new Uint8Array(400).fill(2))], isMarked: true, end: 512 },
    { records: [entry(3, new Uint8Array(1500))], isMarked: true, end: file.length },
  ]) {
    expect(decodeFrame(file, 1, position)).toEqual(frame);
    expect(encodeFrame(frame.records, 1, position, frame.isMarked)).toEqual(
      file.subarray(position, frame.end),
    );
    position = frame.end;
  }
});
