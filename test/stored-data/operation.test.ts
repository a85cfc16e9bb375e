/** The record with which feature level 26 remembers an operation. A later release must read it as it is. */

import { expect, test } from 'vitest';
import { operation } from '../../src/core/cluster/metadata/sections/operation.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const STARTED = {
  type: 'Operation',
  id: 7,
  state: 'copying',
  obstacle: null,
  warnings: ['fewer replicas'],
  startedMs: 1_799_075_489_000,
  endedMs: null,
  previousState: 'done',
  goal: {
    kind: 'remove',
    nodes: [4],
    replicationFactor: 2,
    minInsyncReplicas: null,
    voters: null,
    throttleBytesPerSec: 2 ** 20,
    diskPercentMax: 90,
  },
  cordoned: [4],
  targetVoters: [1, 2, 3],
  balancesLeft: 0,
  moves: [{ topic: 't', partition: 1, from: [4, 1], to: [2, 1], totalBytes: 2 ** 33 }],
  moved: { partitions: 3, bytes: 300 },
  waiting: { partitions: 1, bytes: 100 },
  dead: [5],
  awaited: [6],
} as const;
const BLOCKED = {
  ...STARTED,
  obstacle: { code: 'node-down', message: 'down', nodes: [2] },
  moves: null,
} as const;
const STORED =
  '9292ccfadc001007a7636f7079696e67c091ae6665776572207265706c69636173cb427a2e14164e8000c0a4646f6e6597a672656d6f7665910402c0c0ce001000005a910493010203009195a17401920401920201cb42000000000000009203cd012c9201649105910692ccfadc001007a7636f7079696e6793a96e6f64652d646f776ea4646f776e910291ae6665776572207265706c69636173cb427a2e14164e8000c0a4646f6e6597a672656d6f7665910402c0c0ce001000005a91049301020300c09203cd012c92016491059106';

test('the record has a fixed encoding, keeps its moves if it omits them, and is part of a snapshot', () => {
  expect(Buffer.from(METADATA_FORMAT.encode([STARTED, BLOCKED], 26)).toString('hex')).toBe(STORED);
  const image = EMPTY_IMAGE.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(STORED, 'hex'))), 1);
  expect([...operation.recordsOf(image)]).toEqual([{ ...BLOCKED, moves: STARTED.moves }]);
});

test('the record waits for its feature level', () => {
  expect(() => METADATA_FORMAT.encode([STARTED], 25)).toThrow('26');
});
