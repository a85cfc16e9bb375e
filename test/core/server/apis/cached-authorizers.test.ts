import { expect, test } from 'vitest';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../../../src/core/protocol/access/access.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { AccessControl } from '../../../../src/core/server/apis/auth/access-control.ts';
import { FakeLogger } from '../../cluster/coordinator/support/fakes.ts';
import { CLIENT } from './support/fake-broker.ts';

function setUp() {
  const acl = {
    resourceType: RESOURCE.topic,
    resourceName: 'orders',
    patternType: PATTERN.prefixed,
    principal: 'User:alice',
    host: '*',
    operation: OPERATION.read,
    permissionType: PERMISSION.allow,
  };
  const image = { acls: new Map([['id', acl]]), featureLevel: PROTOCOL_VERSION };
  const options = {
    acls: true,
    loginRequired: false,
    hasNodeCredentials: true,
    acceptUnprovenNodes: false,
    superUsers: ['User:root'],
    allowEveryoneIfNoAclFound: false,
  };
  const access = new AccessControl(options, () => image as unknown as MetadataImage, new FakeLogger());
  const caller = { ...CLIENT.caller, principal: { type: 'User', name: 'alice' } };
  const from = { ...CLIENT, caller };
  return {
    access,
    image,
    caller,
    from,
    mayRead: (topic = 'orders') => access.may(from, 'read', 'topic', topic),
  };
}

test('a remembered permission ends with its ACL', () => {
  const { image, mayRead } = setUp();
  expect([mayRead(), mayRead()]).toEqual([true, true]);
  image.acls = new Map();
  expect(mayRead()).toBe(false);
});

test('a remembered permission ends when the connection authenticates again', () => {
  const { caller, mayRead } = setUp();
  const results = ['alice', 'bob', 'root', 'bob'].map((name) => {
    caller.principal = { type: 'User', name };
    return mayRead();
  });
  expect(results).toEqual([true, false, true, false]);
});

test('a remembered permission grants no other operation, resource type or name', () => {
  const { access, from, mayRead } = setUp();
  for (let number = 0; number < 20; number++) {
    const name = `orders-${number}`;
    expect(mayRead(name)).toBe(true);
    expect(access.may(from, 'write', 'topic', name)).toBe(false);
    expect(access.may(from, 'read', 'group', name)).toBe(false);
    expect(mayRead('payments')).toBe(false);
  }
});
