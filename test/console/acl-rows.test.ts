import { expect, test } from 'vitest';
import { recordOf } from '../../src/client/admin/roles.ts';
import type { AclEntry } from '../../src/client/index.ts';
import { aclRows, byPrincipal, operationsOf, searchRows } from '../../src/console/access/acl-rows.ts';
import { resourceNamed } from '../../src/console/queues/names.ts';

const entry = (change: Partial<AclEntry>): AclEntry => ({
  permission: 'allow',
  principal: 'User:mailer',
  operation: 'read',
  resource: 'topic',
  name: 'emails',
  pattern: 'literal',
  host: '*',
  ...change,
});
const rows = aclRows([
  entry({ operation: 'write' }),
  entry({}),
  entry({ pattern: 'prefixed' }),
  entry({ host: '10.0.0.1' }),
  entry({ permission: 'deny' }),
  entry({ principal: 'User:*', keys: '{sub}/*' }),
  recordOf('User:mailer', { role: 'worker', name: 'emails' }),
]);

test('only entries that differ in nothing but their operation share a row', () => {
  expect(rows.map((row) => `${row.type} ${operationsOf(row)}: ${row.resource}`)).toEqual([
    'allow read, write: topic emails',
    'allow read: topic emails*',
    'allow read: topic emails',
    'deny read: topic emails',
    'allow read: topic emails, keys {sub}/*',
    'role –: worker emails',
  ]);
  expect([...byPrincipal(rows)].map(([principal, own]) => [principal, own.length])).toEqual([
    ['User:mailer', 5],
    ['User:*', 1],
  ]);
});

test.each([
  ['', [0, 1, 2, 3, 4, 5]],
  [' MAILER  write ', [0]],
  ['deny', [3]],
  ['all users', [4]],
  ['10.0.0', [2]],
  ['worker', [5]],
])('the search "%s" finds the rows %j', (words, found) => {
  expect(searchRows(rows, words).map((row) => rows.indexOf(row))).toEqual(found);
});

test("the entries of a BullMQ queue are shown and found by BullMQ's name", () => {
  const mapped = aclRows([
    entry({ name: resourceNamed('dlq.{mail}.removed') }),
    entry({ name: resourceNamed('mail--eu.status') }),
    recordOf('User:mailer', { role: 'worker', name: '--7Bmail--7D' }),
  ]);
  expect(mapped.map(({ resource }) => resource)).toEqual([
    'topic dlq.--7Bmail--7D.removed (queue {mail})',
    'topic mail--eu.status',
    'worker {mail}',
  ]);
  expect(searchRows(mapped, '{mail}')).toHaveLength(2);
});
