import { expect, test } from 'vitest';
import { alterScramUsers } from '../../../../src/core/cluster/controller/access/scram-users.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';

test('more credentials than one metadata change can hold are rejected before any key is derived', () => {
  const bytes = new Uint8Array(32);
  const upsertion = { name: 'ada', mechanism: 1, iterations: 4096, salt: bytes, saltedPassword: bytes };
  const alter = (length: number) =>
    alterScramUsers(EMPTY_IMAGE, { deletions: [], upsertions: new Array(length).fill(upsertion) });
  expect(alter(1).draft.records).toHaveLength(1);
  expect(() => alter(70_000)).toThrow(/70000 credentials.*split/);
});
