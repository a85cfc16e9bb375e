import { expect, test } from 'vitest';
import type { SnapshotRequest } from '../../../../src/core/cluster/raft/types.ts';
import { requestFromWire, toWire } from '../../../../src/core/cluster/raft/wire.ts';
import { InstallSnapshot } from '../../../../src/core/protocol/messages/install-snapshot.ts';

const VOTER = { id: 1, directoryId: 'AQEBAQEBAQEBAQEBAQEBAQ' };
const known = { voters: [VOTER], vacant: [] };
const changed = { voters: [VOTER, { ...VOTER, id: 2 }], vacant: [] };
const request: SnapshotRequest = {
  type: 'snapshot',
  epoch: 1,
  snapshot: { index: 5, epoch: 1, sizeBytes: 0, crc: 0, voterSet: changed },
  position: 0,
  lengthBytes: 0,
};

test.each([
  [2, known],
  [3, changed],
])(
  'a snapshot sent at feature level %i carries its voter set or falls back to the known one',
  (featureLevel, expected) => {
    const sender = { clusterId: 'c', self: VOTER, incarnationId: 'i', catalogueVersion: 3, featureLevel };
    const { body } = toWire(request, { ...VOTER, id: 3 }, sender);
    const received = requestFromWire(InstallSnapshot, body, known).request as SnapshotRequest;
    expect(received.snapshot.voterSet).toEqual(expected);
  },
);
