/** The first commit of a streams task that names an edition. A later release must read it as it is. */
import { expect, test } from 'vitest';
import { semanticsOfCommit } from '../../src/streams/admin/streams-semantics.ts';
import { decodeMetadata } from '../../src/streams/runtime/commit-metadata.ts';

const COMMIT = 'streams/1 owner k2:9x:4 >k2=7a +refreshed +edition2027 @n5,5,5,9,0';

test('a commit keeps its edition, stores and semantics', () => {
  expect(decodeMetadata(COMMIT)).toMatchObject({
    edition: 2027,
    isRefreshed: true,
    stores: [{ name: 'k2', offset: 4 }],
  });
  expect(semanticsOfCommit(COMMIT)).toBe(2);
});
