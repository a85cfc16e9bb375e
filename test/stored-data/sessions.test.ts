/** The records of password rotations and ended sessions. A later release must read them as they are. */

import { expect, test } from 'vitest';
import { copySessionEnd, endSessions } from '../../src/core/cluster/controller/access/session-ends.ts';
import { Draft } from '../../src/core/cluster/controller/draft.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { RecordOf } from '../../src/core/cluster/metadata/records.ts';
import {
  credentialsOf,
  passwordsOf,
  scramCredentials,
} from '../../src/core/cluster/metadata/sections/scram-credentials.ts';
import { sessionEnds } from '../../src/core/cluster/metadata/sections/session-ends.ts';
import { endInItemKey, sessionEndKey } from '../../src/core/cluster/metadata/session-end-keys.ts';
import { followUser } from '../../src/mirrors/controller/standbys/access.ts';
import { changedItems } from '../../src/mirrors/metadata/followed-items.ts';
import { selectionOf } from '../../src/mirrors/metadata/standby-selection.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const keys = (byte: number) => ({ storedKey: Uint8Array.of(byte), serverKey: Uint8Array.of(byte + 1) });
const USER = {
  type: 'ScramCredential',
  user: 'a',
  mechanism: 1,
  salt: Uint8Array.of(1),
  iterations: 4096,
} as const;
const ROTATING = { ...USER, ...keys(2), passwordId: 7, previous: { ...keys(4), passwordId: 6 } };
const END = { type: 'SessionEnd', key: 'User:*', atMs: 8 } as const;
const RECORDS = [ROTATING, END, { type: 'RemoveSessionEnd', key: 'b' }] as const;
const STORED = '93922098a16101c40101cd1000c40102c401030793c40104c401050692ccdc92a6557365723a2a0892ccdd91a162';
const EMPTY = EMPTY_IMAGE.apply([{ type: 'CatalogueLevel', level: 24 }], 1);

test('the records have a fixed encoding, and are part of a snapshot', () => {
  expect(Buffer.from(METADATA_FORMAT.encode(RECORDS, 24)).toString('hex')).toBe(STORED);
  const image = EMPTY.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(STORED, 'hex'))), 2);
  expect([...scramCredentials.recordsOf(image), ...sessionEnds.recordsOf(image)]).toEqual([ROTATING, END]);
});

test('an end with a sequence number has a fixed encoding, and is part of a snapshot', () => {
  const end = { ...END, sequence: 9, futureMs: 10 };
  const stored = '9192ccdc94a6557365723a2a08090a';
  expect(Buffer.from(METADATA_FORMAT.encode([end], 25)).toString('hex')).toBe(stored);
  const image = EMPTY.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(stored, 'hex'))), 2);
  expect([...sessionEnds.recordsOf(image)]).toEqual([end]);
});

test('a snapshot at level 25 gives an earlier end no sequence number', () => {
  const image = EMPTY.apply(METADATA_FORMAT.decode(METADATA_FORMAT.encode([END], 25)), 2);
  expect([...sessionEnds.recordsOf(image)]).toEqual([END]);
});

test('a standby follows a rotation, and keeps the id of each password', () => {
  let image = EMPTY;
  const follow = (record: RecordOf<'ScramCredential'>) => {
    const draft = new Draft(image);
    followUser(draft, record, { isRemoved: false, isOwn: false, isKept: () => false });
    image = image.apply(draft.records, image.index + 1);
    return credentialsOf(image, 'a')
      .flatMap(passwordsOf)
      .map(({ passwordId }) => passwordId);
  };
  expect([{ ...USER, ...keys(4) }, ROTATING, { ...USER, ...keys(2) }].map(follow)).toEqual([
    [2],
    [3, 2],
    [3],
  ]);
});

test('ends are bounded, and their times increase despite the clock', () => {
  const full = EMPTY.apply(
    Array.from({ length: 10_000 }, (_, at) => ({ ...END, key: `${at}`, atMs: at + 1 })),
    2,
  );
  expect(() => endSessions(full, 'User:new', 20_000)).toThrow('User@ISSUER:*');
  expect(endSessions(full, 'User:*', 5).draft.records).toMatchObject([{ atMs: 10_001 }]);
  expect(endSessions(full, 'User:new', 31 * 86_400_000).draft.records).toMatchObject([
    { key: '0' },
    { key: sessionEndKey('User:new') },
  ]);
});

test('a name is stored as a digest, and reaches a standby in an item that any release can decode', () => {
  const key = '+jcv2Vw2hM1Yf8i/yhWvw7QydgG+cXOvqo1JWOpf6tE=';
  const all = { include: [], exclude: [] };
  const select = (image: MetadataImage) => selectionOf(image, { topicPatterns: all, groupPatterns: all });
  const { image } = endSessions(EMPTY, 'User:a', 8).draft;
  expect([...changedItems(select(EMPTY), select(image))]).toEqual([
    { key: `ended ${key} 8`, data: METADATA_FORMAT.encode([], 23) },
  ]);
  expect(endInItemKey(`ended ${key} 8`)).toEqual({ key, atMs: 8 });
});

test('a copied end cannot reject the tokens of the future', () => {
  const draft = new Draft(EMPTY);
  copySessionEnd(draft, { key: 'User:*', atMs: 1e14 }, 0);
  expect(draft.records).toMatchObject([{ atMs: 30_000 }]);
});
