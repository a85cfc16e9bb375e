/** Ends of sessions that were dated by a wrong clock. */

import { expect, test } from 'vitest';
import {
  copySessionEnd,
  correctSessionEnds,
  endSessions,
} from '../../../src/core/cluster/controller/access/session-ends.ts';
import { Draft } from '../../../src/core/cluster/controller/draft.ts';
import type { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';
import { sessionEndKey } from '../../../src/core/cluster/metadata/session-end-keys.ts';
import { endOf, lastEndSequence } from '../../../src/core/security/credentials.ts';
import { DEFAULT_ISSUER, type Principal } from '../../../src/core/security/principal.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

const NOW_MS = Date.UTC(2027, 0);
const AHEAD_MS = Date.UTC(2028, 0);

const atLevel = (level: number, image = EMPTY_IMAGE) =>
  image.apply([{ type: 'CatalogueLevel', level }], image.index + 1);
const ended = (image: MetadataImage, principal: string, wallMs: number) =>
  endSessions(image, principal, wallMs).draft.image;
const token = (name: string, issuedAtMs: number): Principal => ({
  type: 'User',
  name,
  credential: { kind: 'token', issuedAtMs },
});
const acceptsTokens = (image: MetadataImage, name: string) =>
  [NOW_MS - 1_000, NOW_MS + 1_000].map((issuedAtMs) => endOf(image, token(name, issuedAtMs)) === undefined);

test.each([24, 25])('an end in the future does not postdate the end of another user (level %i)', (level) => {
  const image = ended(ended(atLevel(level), 'User:alice', AHEAD_MS), 'User:bob', NOW_MS);
  expect(acceptsTokens(image, 'bob')).toEqual([false, true]);
});

test('an end in the future does not postdate the end of a whole issuer', () => {
  const image = ended(ended(atLevel(25), 'User:alice', AHEAD_MS), 'User:*', NOW_MS);
  expect(acceptsTokens(image, 'bob')).toEqual([false, true]);
});

test.each([24, 25])('an end that level %i stored in the future counts from the correction', (level) => {
  const alice = { type: 'User', name: 'alice' };
  const wrong = atLevel(25, ended(atLevel(level), 'User:alice', AHEAD_MS));
  const known = lastEndSequence(wrong, alice);
  const image = correctSessionEnds(wrong, NOW_MS, true).image;
  expect(acceptsTokens(image, 'alice')).toEqual([false, true]);
  expect(endOf(image, alice, 0)).toBeDefined();
  expect(endOf(image, alice, known)).toBeUndefined();
  expect(correctSessionEnds(image, NOW_MS, true).records).toEqual([]);

  const copy = new Draft(image);
  copySessionEnd(copy, { key: sessionEndKey('User:alice'), atMs: NOW_MS + 1 }, NOW_MS);
  for (const later of [ended(image, 'User:alice', NOW_MS), ended(image, 'User:*', NOW_MS), copy.image])
    expect(endOf(later, alice, known)).toBeDefined();
});

test.each([24, 25])(
  'a session notices an end under its other name, despite the clock (level %i)',
  (level) => {
    const alice = { type: `User@${DEFAULT_ISSUER}`, name: 'alice' };
    const [short, long] = ['User:alice', `${alice.type}:alice`];
    for (const [first, second] of [
      [short, long],
      [long, short],
    ] as const) {
      const image = ended(atLevel(level), first, AHEAD_MS);
      expect(endOf(ended(image, second, NOW_MS), alice, lastEndSequence(image, alice))).toBeDefined();
    }
  },
);

test('a clock in 1970 does not make revoked tokens valid again', () => {
  expect(correctSessionEnds(ended(atLevel(25), 'User:alice', NOW_MS), 5_000, true).records).toEqual([]);
});

test('an end that a slow clock has moved into the past gets its time back', () => {
  const moved = correctSessionEnds(ended(atLevel(25), 'User:alice', NOW_MS), NOW_MS - 86_400_000, true).image;
  const restored = correctSessionEnds(moved, NOW_MS + 60_000, false).image;
  expect(acceptsTokens(restored, 'alice')).toEqual([false, true]);
  expect(correctSessionEnds(restored, NOW_MS + 60_000, true).records).toEqual([]);
});
