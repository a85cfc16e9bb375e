/** The record of a role, and the marker that earlier releases stored. A later release must read both as they are. */

import { expect, test } from 'vitest';
import { alterRole } from '../../src/cluster/controller/acls.ts';
import { MetadataImage } from '../../src/cluster/metadata/image.ts';
import { decodeRecords, encodeRecords } from '../../src/cluster/metadata/records.ts';
import { rolesIn } from '../../src/cluster/metadata/roles.ts';
import { roles } from '../../src/cluster/metadata/sections/roles.ts';
import { flowMessage } from '../../src/protocol/job-calls.ts';

const ROLE = { principal: 'User:a', role: 'worker', name: 'q', options: 'queue=r' };
const RECORDS = [
  { type: 'Role', ...ROLE },
  { type: 'RemoveRole', ...ROLE },
] as const;
const FIELDS = '94a6557365723a61a6776f726b6572a171a771756575653d72';
const STORED = `9292cce6${FIELDS}92cce7${FIELDS}`;

test('Role and RemoveRole have a fixed encoding', () => {
  expect(Buffer.from(encodeRecords(RECORDS, 24)).toString('hex')).toBe(STORED);
  expect(decodeRecords(Buffer.from(STORED, 'hex'))).toEqual(RECORDS);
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
  const before = MetadataImage.EMPTY.apply([marker, { type: 'CatalogueLevel', level: 24 }], 1);
  expect(rolesIn(before)).toEqual([ROLE]);
  const { image } = alterRole(before, { ...ROLE, added: [], removed: [] }).draft;
  expect(image.acls.size).toBe(0);
  expect([...roles.recordsOf(image)]).toEqual([RECORDS[0]]);
});

test('a stored message keeps the mark of an adder', () => {
  const stored = '{"type":"add","jobs":[{"name":"a","value":"1","addedAt":0,"onlyAdds":true}]}';
  expect(flowMessage.parse(JSON.parse(stored))).toEqual(JSON.parse(stored));
});
