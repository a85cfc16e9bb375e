/** The first commit of a streams task that describes its internal topics and its table. A later release must read it. */
import { expect, test } from 'vitest';
import { semanticsOfCommit } from '../../src/streams/admin/streams-semantics.ts';
import {
  decodeMetadata,
  encodeRevision,
  encodeWrittenTopics,
  tagOf,
} from '../../src/streams/runtime/commit-metadata.ts';

const COMMIT =
  'streams/1 owner k2:9x:4 >k2=7a #ab12 ^r1=cd34=7,0,9 ^r2=ef56 +partitions3 +table1800000000000 @n';
const WRITTEN = {
  changelogTags: ['ab12'],
  sent: new Map([
    ['r1', { tag: 'cd34', ends: [7, 0, 9] }],
    ['r2', { tag: 'ef56', ends: undefined }],
  ]),
};

test('a commit keeps its tags, its ends and the facts of its input', () => {
  expect(decodeMetadata(COMMIT)).toMatchObject({
    ...WRITTEN,
    stores: [{ name: 'k2', offset: 4 }],
    firstPartitions: 3,
    tableReadAtMs: 1_800_000_000_000,
  });
  expect(semanticsOfCommit(COMMIT)).toBe(2);
  expect(tagOf('AAAAAAAAAAAAAAAAAAAAAQ')).toMatchInlineSnapshot(`"x7ll"`);
});

test('the words about internal topics never make a commit too long', () => {
  expect([0, 4_070, 4_090].map((used) => encodeWrittenTopics(WRITTEN, used))).toEqual([
    ' #ab12 ^r1=cd34=7,0,9 ^r2=ef56',
    ' #ab12 ^r1=cd34 ^r2=ef56',
    '',
  ]);
});

test('a commit keeps the retention of its table, and says that its ends are partial', () => {
  expect(decodeMetadata('streams/1 owner > ^r1=cd34=7,0=p +table5 +retention1000 @n')).toMatchObject({
    sent: new Map([['r1', { tag: 'cd34', ends: [7, 0], isPartial: true }]]),
    tombstoneRetentionMs: 1_000,
  });
});

test('ends that do not fit are reported', () => {
  let reports = 0;
  for (const used of [0, 4_070]) encodeWrittenTopics(WRITTEN, used, () => reports++);
  expect(reports).toBe(1);
});

test('a commit keeps the revision of its view', () => {
  const revision = { text: 'v 2/é', digest: 'a-_Z' };
  const word = ' +revision?text=v+2%2F%C3%A9&digest=a-_Z';
  expect(decodeMetadata(`streams/1 owner k2:9x:4 >${word} @n`)).toMatchObject({
    revision,
    stores: [{ name: 'k2' }],
  });
  expect(decodeMetadata(COMMIT)?.revision).toBeUndefined();
  expect([revision, { text: 'x'.repeat(200) }].map(encodeRevision)).toEqual([word, '']);
});
