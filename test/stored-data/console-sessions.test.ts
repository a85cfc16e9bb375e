/** The records of console sessions, which a later release must read as they are, and the limits on them. */

import { expect, test } from 'vitest';
import {
  alterConsoleSessions,
  removeEndedSessions,
  SESSIONS_MAX,
  SESSIONS_PER_PRINCIPAL_MAX,
} from '../../src/core/cluster/controller/access/console-sessions.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { consolePrincipal, isSessionRevoked } from '../../src/core/security/credentials.ts';
import { groupsByEffect, parsePrincipal, storedPrincipal } from '../../src/core/security/principal.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const SESSION = {
  type: 'ConsoleSession',
  username: 's',
  principal: 'User:a',
  groups: ['g'] as string[],
  password: { mechanism: 1, id: 2, storedKey: Uint8Array.of(8) },
  knownEndMs: 3,
  createdAtMs: 4,
  expiresAtMs: 5,
  storedKey: Uint8Array.of(6),
  serverKey: Uint8Array.of(7),
} as const;
const removalOf = (username: string) => ({ type: 'RemoveConsoleSession', username }) as const;
const STORED = '9292cce199a173a6557365723a6191a167930102c40108030405c40106c4010792cce291a173';

test('the records have a fixed encoding', () => {
  const records = [SESSION, removalOf('s')];
  expect(Buffer.from(METADATA_FORMAT.encode(records, 24)).toString('hex')).toBe(STORED);
  expect(METADATA_FORMAT.decode(new Uint8Array(Buffer.from(STORED, 'hex')))).toEqual(records);
});

test('a deny-only group is stored as a marked group, which release 1.0.0 keeps and does not match', () => {
  const stored = '9192cce199a173a6557365723a6192a167a22168930102c40108030405c40106c40107';
  const session = { ...SESSION, groups: ['g', '!h'] };
  expect(Buffer.from(METADATA_FORMAT.encode([session], 24)).toString('hex')).toBe(stored);
  expect(METADATA_FORMAT.decode(new Uint8Array(Buffer.from(stored, 'hex')))).toEqual([session]);
  // The coordinator of a consumer group receives the principal as text.
  const forwarded = parsePrincipal(storedPrincipal(consolePrincipal(session)));
  expect(groupsByEffect(forwarded)).toEqual({ granting: ['g'], denyOnly: ['h'] });
  expect(groupsByEffect(consolePrincipal(SESSION))).toEqual({ granting: ['g'], denyOnly: [] });
});

const imageWith = (length: number, principalOf: (at: number) => string) =>
  EMPTY_IMAGE.apply(
    Array.from({ length }, (_, at) => ({
      ...SESSION,
      username: `${at}`,
      createdAtMs: at,
      principal: principalOf(at),
      password: null,
    })),
    1,
  );
const add = (image: MetadataImage, change = {}, isAdministrator = false) =>
  alterConsoleSessions(image, { added: { ...SESSION, ...change }, removed: null, isAdministrator }).draft
    .records;

test('at a limit, the oldest session of the largest user makes room, but never the only one of another', () => {
  expect(add(imageWith(SESSIONS_PER_PRINCIPAL_MAX, () => 'User:a'))).toEqual([removalOf('0'), SESSION]);
  expect(add(imageWith(SESSIONS_PER_PRINCIPAL_MAX, () => 'User:b'))).toEqual([SESSION]);
  expect(add(imageWith(SESSIONS_MAX, (at) => `User:${at === 9 ? 7 : at}`))).toEqual([
    removalOf('7'),
    SESSION,
  ]);
  const full = imageWith(SESSIONS_MAX, (at) => `User:${at}`);
  expect(add(full, { principal: 'User:5' })[0]).toEqual(removalOf('5'));
  expect(add(full, {}, true)).toEqual([removalOf('0'), SESSION]);
  expect(() => add(full)).toThrow('sessionLifetimeMs');
  expect(() => add(EMPTY_IMAGE, { groups: ['g'.repeat(20_000)] })).toThrow('groups exceed');
});

test('the controller removes a session that has expired or lost its credential', () => {
  const image = imageWith(1, () => 'User:a');
  expect(removeEndedSessions(image, 4, isSessionRevoked).records).toEqual([]);
  expect(removeEndedSessions(image, 5).records).toEqual([removalOf('0')]);
  const ended = image.apply([{ type: 'SessionEnd', key: 'User:*', atMs: 4 }], 2);
  expect(removeEndedSessions(ended, 4, isSessionRevoked).records).toEqual([removalOf('0')]);
  expect(removeEndedSessions(image.apply([SESSION], 2), 4, isSessionRevoked).records).toEqual([
    removalOf('s'),
  ]);
});
