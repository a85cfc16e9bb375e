/** The record of a role, and the marker that earlier releases stored. A later release must read both as they are. */

import { expect, test } from 'vitest';
import { alterRole } from '../../src/core/cluster/controller/access/acls.ts';
import { rolesIn } from '../../src/core/cluster/metadata/roles.ts';
import { roles } from '../../src/core/cluster/metadata/sections/roles.ts';
import { sealStandby } from '../../src/mirrors/controller/standbys/cuts.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';
import { flowMessage } from '../../src/queues/protocol/job-calls.ts';

const ROLE = { principal: 'User:a', role: 'worker', name: 'q', options: 'queue=r' };
const RECORDS = [
  { type: 'Role', ...ROLE },
  { type: 'RemoveRole', ...ROLE },
] as const;
const FIELDS = '94a6557365723a61a6776f726b6572a171a771756575653d72';
const STORED = `9292cce6${FIELDS}92cce7${FIELDS}`;

test('Role and RemoveRole have a fixed encoding', () => {
  expect(Buffer.from(METADATA_FORMAT.encode(RECORDS, 24)).toString('hex')).toBe(STORED);
  expect(METADATA_FORMAT.decode(Buffer.from(STORED, 'hex'))).toEqual(RECORDS);
});

test('a stored marker is a role, and the next grant makes it a record', () => {
  const marker = {
    type: 'AccessControlEntry',
    resourceType: 5,
    resourceName: '__odradek.role:worker=q&queue=r',
    patternType: 3,
    principal: 'User:a',
    host: '*',
    operation: 8,
    permissionType: 2,
  } as const;
  const before = EMPTY_IMAGE.apply([marker, { type: 'CatalogueLevel', level: 24 }], 1);
  expect(rolesIn(before)).toEqual([ROLE]);
  const { image } = alterRole(before, { ...ROLE, added: [], removed: [] }).draft;
  expect(image.acls.size).toBe(0);
  expect([...roles.recordsOf(image)]).toEqual([RECORDS[0]]);
});

test('a stored message keeps the mark of an adder', () => {
  const stored = '{"type":"add","jobs":[{"name":"a","value":"1","addedAt":0,"onlyAdds":true}]}';
  expect(flowMessage.parse(JSON.parse(stored))).toEqual(JSON.parse(stored));
});

test("a feeder's deferred items take effect with the seal, and one without data is a removal", () => {
  const mirror = 'default';
  const acl = (principal: string) =>
    ({
      type: 'AccessControlEntry',
      resourceType: 2,
      resourceName: 't',
      patternType: 3,
      principal,
      host: '*',
      operation: 3,
      permissionType: 2,
    }) as const;
  const item = (key: string, data: Uint8Array) =>
    ({ type: 'StandbyItem', mirror, key, isOwn: false, data }) as const;
  const before = EMPTY_IMAGE.apply(
    [
      { type: 'CatalogueLevel', level: 24 },
      {
        type: 'StandbyCut',
        mirror,
        createdMs: 0,
        deleteDelayMs: 0,
        isSealed: false,
        isWhole: true,
        metadataIndex: 0,
        timeMs: 0,
        syncedMs: 0,
        epoch: 0,
        sequence: 0,
        keptPrincipals: [],
      },
      acl('User:a'),
      item('acl a', METADATA_FORMAT.encode([acl('User:a')], 24)),
      item('deferred acl a', new Uint8Array(0)),
      item('deferred acl b', METADATA_FORMAT.encode([acl('User:b')], 24)),
    ],
    1,
  );
  const { image } = sealStandby(before, { mirror, isSealed: true }, 0, {} as never).draft;
  expect([...image.acls.values()]).toMatchObject([{ principal: 'User:b' }]);
});
