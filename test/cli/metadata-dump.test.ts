import { expect, test, vi } from 'vitest';
import { JsonLines } from '../../src/cli/dump/json-lines.ts';
import { MetadataDump } from '../../src/cli/dump/metadata-dump.ts';
import { readRaftDirectory } from '../../src/cli/dump/raft-directory.ts';
import type { MetadataRecord } from '../../src/core/cluster/metadata/records.ts';
import { encodeFrame } from '../../src/core/cluster/raft/wal-format.ts';
import { METADATA_FORMAT } from '../../src/node/metadata.ts';
import { MemoryDisk } from '../core/cluster/raft/support/memory-disk.ts';

/** Its base64 is the same at any alignment. */
const KEY = new Uint8Array(32).fill(255);
const KEYS = { storedKey: KEY, serverKey: KEY };
const USER = {
  type: 'ScramCredential',
  user: 'a',
  mechanism: 1,
  salt: Uint8Array.of(1),
  iterations: 4096,
  ...KEYS,
  passwordId: 2,
  previous: { ...KEYS, passwordId: 1 },
} as const;

test.each<MetadataRecord>([
  USER,
  {
    type: 'StandbyItem',
    mirror: 'm',
    key: 'user 1 a',
    isOwn: false,
    data: METADATA_FORMAT.encode([USER], 24),
  },
  {
    type: 'ConsoleSession',
    username: 's',
    principal: 'User:a',
    groups: [],
    password: { mechanism: 1, id: 2, storedKey: KEY },
    knownEndMs: 0,
    createdAtMs: 1,
    expiresAtMs: 2,
    ...KEYS,
  },
])('a dump hides the SCRAM keys in a $type record', async (record) => {
  const entry = { index: 1, epoch: 1, payload: METADATA_FORMAT.encode([record], 24) };
  const ranges = [{ position: 0, endPosition: 1, records: [{ kind: 'entry' as const, entry }] }];
  const out = new JsonLines();
  const written = vi.spyOn(out, 'writeJson');
  await new MetadataDump({ snapshots: [], wal: [{ path: 'wal', sizeBytes: 1, ranges }] }, out, {
    from: 0,
    records: true,
  }).dump();
  const text = written.mock.calls.join();
  expect(text).toContain(`"record":"${record.type}"`);
  expect(text).not.toContain('////');
});

test.each([
  ['torn', (frame: Uint8Array) => frame.fill(0, 512)],
  ['corrupt', (frame: Uint8Array) => frame.fill(7, 600, 601)],
])('a dump agrees with recovery that a complete last frame is %s', async (verdict, change) => {
  const entry = { index: 1, epoch: 1, payload: new Uint8Array(1000) };
  const disk = new MemoryDisk();
  disk.files.set('raft/0000000001.wal', change(encodeFrame([{ kind: 'entry', entry }], 1, 0, true)));
  const out = new JsonLines();
  const written = vi.spyOn(out, 'writeJson');
  await new MetadataDump(await readRaftDirectory(disk, 'raft'), out, { from: 0, records: true }).dump();
  expect(written.mock.calls.join()).toContain(`"verdict":"${verdict}"`);
});
