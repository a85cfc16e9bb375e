import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import type { AclImage } from '../../../src/core/cluster/metadata/acls.ts';
import { canonicalAddress } from '../../../src/core/platform/text/address.ts';
import {
  OPERATION,
  type Operation,
  PATTERN,
  PERMISSION,
  RESOURCE,
} from '../../../src/core/protocol/access/access.ts';
import { Permissions, type Sender } from '../../../src/core/security/permissions.ts';

const alice: Sender = { principal: { type: 'User', name: 'alice' }, host: '10.0.0.1' };

const entry = (changes: Partial<AclImage> = {}): AclImage => ({
  resourceType: RESOURCE.topic,
  resourceName: 'orders',
  patternType: PATTERN.literal,
  principal: 'User:alice',
  host: '*',
  operation: OPERATION.read,
  permissionType: PERMISSION.allow,
  ...changes,
});

const strict = { superUsers: ['User:root'], allowEveryoneIfNoAclFound: false };

describe('authorization', () => {
  const may = (acls: AclImage[], operation: Operation, sender = alice, options = strict) =>
    new Permissions(acls, options).may(sender, operation, 'topic', 'orders');

  test('denies access without an ACL, except for super users or with allowEveryoneIfNoAclFound', () => {
    const root = { ...alice, principal: { type: 'User', name: 'root' } };
    expect(may([], 'read')).toBe(false);
    expect(may([entry({ principal: 'User:*', permissionType: PERMISSION.deny })], 'read', root)).toBe(true);
    const lenient = { ...strict, allowEveryoneIfNoAclFound: true };
    expect(may([], 'read', alice, lenient)).toBe(true);
    expect(may([entry({ principal: 'User:bob' })], 'read', alice, lenient)).toBe(false);
  });

  test('never grants clusterAction by default', () => {
    const lenient = new Permissions([], { ...strict, allowEveryoneIfNoAclFound: true });
    expect(lenient.may(alice, 'alter', 'cluster', 'kafka-cluster')).toBe(true);
    expect(lenient.may(alice, 'clusterAction', 'cluster', 'kafka-cluster')).toBe(false);
  });

  test('derives describe from an allowed read, write, delete or alter, but nothing from a denial', () => {
    for (const operation of ['read', 'write', 'delete', 'alter'] as const) {
      const allowed = entry({ operation: OPERATION[operation] });
      expect(may([allowed], 'describe')).toBe(true);
      const denied = entry({ operation: OPERATION[operation], permissionType: PERMISSION.deny });
      expect(may([entry({ operation: OPERATION.describe }), denied], 'describe')).toBe(true);
    }
    expect(may([entry({ operation: OPERATION.alterConfigs })], 'describeConfigs')).toBe(true);
    expect(may([entry({ operation: OPERATION.create })], 'describe')).toBe(false);
  });

  test('matches ACLs by host and resource type', () => {
    expect(may([entry({ host: '10.0.0.1' })], 'read')).toBe(true);
    expect(may([entry({ host: '10.0.0.2' })], 'read')).toBe(false);
    expect(may([entry({ resourceType: RESOURCE.group })], 'read')).toBe(false);
  });
});

/** A reference implementation that scans every ACL for each decision. */
function naively(acls: readonly AclImage[], isLenient: boolean, operation: Operation, name: string): boolean {
  const covering = acls.filter(({ patternType, resourceName }) =>
    patternType === PATTERN.prefixed
      ? name.startsWith(resourceName)
      : resourceName === '*' || resourceName === name,
  );
  if (covering.length === 0) return isLenient;
  const mine = covering.filter(
    ({ principal, host }) => ['User:*', 'User:alice'].includes(principal) && ['*', alice.host].includes(host),
  );
  const has = (permissionType: number, ...operations: number[]) =>
    mine.some((acl) => acl.permissionType === permissionType && operations.includes(acl.operation));
  const implying = operation === 'describe' ? [OPERATION.read] : [];
  return (
    !has(PERMISSION.deny, OPERATION.all, OPERATION[operation]) &&
    has(PERMISSION.allow, OPERATION.all, OPERATION[operation], ...implying)
  );
}

/** Resource names of up to three letters. ACLs use a smaller alphabet and at most two letters. */
const NAMES = ['a', 'b', 'c']
  .flatMap((first) => {
    const longer = ['a', 'b', 'c'].flatMap((second) => [
      first + second,
      ...['a', 'b', 'c'].map((third) => first + second + third),
    ]);
    return [first, ...longer];
  })
  .concat('*', '*c');

const acls = fc.array(
  fc.record({
    resourceType: fc.constantFrom(RESOURCE.topic, RESOURCE.topic, RESOURCE.group),
    resourceName: fc.constantFrom('a', 'b', 'aa', 'ab', 'ba', '*'),
    patternType: fc.constantFrom(PATTERN.literal, PATTERN.prefixed),
    principal: fc.constantFrom('User:alice', 'User:*', 'User:bob'),
    host: fc.constantFrom('*', '10.0.0.1', '10.0.0.2'),
    operation: fc.constantFrom(OPERATION.all, OPERATION.read, OPERATION.describe, OPERATION.create),
    permissionType: fc.constantFrom(PERMISSION.allow, PERMISSION.allow, PERMISSION.deny),
  }),
  { maxLength: 8 },
);

test('decisions are those of a model that reads every entry', async () => {
  const operations = fc.constantFrom('read', 'describe', 'create');
  await fc.assert(
    fc.property(acls, operations, fc.boolean(), (list, operation: Operation, isLenient) => {
      const permissions = new Permissions(list, { ...strict, allowEveryoneIfNoAclFound: isLenient });
      const ofTopics = list.filter(({ resourceType }) => resourceType === RESOURCE.topic);
      const expected = NAMES.filter((name) => naively(ofTopics, isLenient, operation, name));
      expect(NAMES.filter((name) => permissions.may(alice, operation, 'topic', name))).toEqual(expected);
      expect(permissions.mayOnAny(alice, operation, 'topic')).toBe(expected.length > 0);
    }),
    { numRuns: 1500 },
  );
});

describe('a DENY rule matches in every spelling', () => {
  const isDenied = (changes: Partial<AclImage>, sender: Sender) => {
    const rules = [
      entry({ principal: 'User:*' }),
      entry({ principal: 'User:*', permissionType: PERMISSION.deny, ...changes }),
    ];
    return !new Permissions(rules, strict).may(sender, 'read', 'topic', 'orders');
  };

  test.each([
    ['0:0:0:0:0:0:0:1', '::1'],
    ['2001:0DB8:0:0:0:0:0:00A1', '2001:db8::a1'],
    ['[2001:db8::a1]', '2001:db8::a1'],
    ['fe80:0:0:0:0:0:0:1%2', 'fe80::1%eth0'],
    ['10.0.0.1', '::ffff:10.0.0.1'],
    ['::ffff:a00:1', '10.0.0.1'],
  ])('of the host: %s for %s', (host, remote) => {
    expect(isDenied({ host }, { ...alice, host: canonicalAddress(remote) })).toBe(true);
    expect(isDenied({ host }, { ...alice, host: '::2' })).toBe(false);
  });

  // The first spellings are what X500Principal.getName() of Java 17 returns for the certificate.
  test.each([
    [String.raw`CN=alice,O=Example\, Inc.`, String.raw`CN=alice,O=Example\, Inc.`],
    ['1.2.840.113549.1.9.1=#160d61406578616d706c652e6f7267,CN=alice', 'emailAddress=a@example.org,CN=alice'],
    [
      'CN=alice+UID=u1,2.5.4.12=#0c024472,2.5.4.5=#13023432,STREET=1 Main',
      'CN=alice+UID=u1,title=Dr,serialNumber=42,street=1 Main',
    ],
    [String.raw`OU=\#Zürich\ ,OU=a\=b\#c\;d\\e\"f\<g\>`, String.raw`OU=\#Zürich\ ,OU=a=b#c\;d\\e\"f\<g\>`],
    // ACLs that were written for earlier releases.
    [String.raw`CN=alice,O=Example\\\, Inc.`, String.raw`CN=alice,O=Example\, Inc.`],
    [String.raw`CN=alice \+ UID=u1`, 'CN=alice+UID=u1'],
  ])('of the subject: %s', (written, name) => {
    const senderOf = (subject: string) => ({ ...alice, principal: { type: 'User', name: subject } });
    expect(isDenied({ principal: `User:${written}` }, senderOf(name))).toBe(true);
    expect(isDenied({ principal: `User:${written}` }, senderOf(`${name},C=US`))).toBe(false);
    expect(
      new Permissions([], { ...strict, superUsers: [`User:${written}`] }).isSuperUser(senderOf(name)),
    ).toBe(true);
  });
});

test('among many ACLs, the search for any permitted topic checks only those of the sender', () => {
  const others = Array.from({ length: 10_000 }, (_, index) =>
    entry({ resourceName: `t${index}`, principal: `User:${index}` }),
  );
  const permissions = new Permissions([...others, entry({ operation: OPERATION.write })], strict);
  const checks = vi.spyOn(permissions, 'may');
  expect(permissions.mayOnAny(alice, 'write', 'topic')).toBe(true);
  expect(checks).toHaveBeenCalledTimes(2);
});
