import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int8, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';

/** The fields of an ACL, with Kafka's numeric codes (`protocol/access/access.ts`). Together they form its key. */
const fields = struct({
  resourceType: int8(),
  resourceName: string(),
  patternType: int8(),
  /** The principal that the ACL applies to, such as `User:alice`. `User:*` matches all users. */
  principal: string(),
  /** The client IP address that the ACL applies to, or `*` for all hosts. */
  host: string(),
  operation: int8(),
  permissionType: int8(),
  /** Restricts the ACL to some record keys (`key-pattern.ts`). It is empty if the ACL covers all keys. */
  keyPattern: string().sinceProtocol(FEATURE_LEVEL.keyAcls).optional(),
});

const records = {
  AccessControlEntry: { id: 30, since: FEATURE_LEVEL.acls, fields },
  RemoveAccessControlEntry: { id: 31, since: FEATURE_LEVEL.acls, fields },
};

export type AclImage = FieldsOf<typeof records, 'AccessControlEntry'>;

export const aclKey = (acl: AclImage): string =>
  JSON.stringify([
    acl.resourceType,
    acl.resourceName,
    acl.patternType,
    acl.principal,
    acl.host,
    acl.operation,
    acl.permissionType,
    acl.keyPattern ?? '',
  ]);

/** The cluster's ACLs. */
export const acls = section({
  empty: { acls: persistentMap() as PersistentMap<string, AclImage> },
  records,
  apply: {
    AccessControlEntry: ({ acls }, { type, keyPattern, ...rest }) => {
      const acl = keyPattern ? { ...rest, keyPattern } : rest;
      return { acls: acls.set(aclKey(acl), acl) };
    },
    RemoveAccessControlEntry: ({ acls }, acl) => ({ acls: acls.delete(aclKey(acl)) }),
  },
  *recordsOf({ acls }) {
    for (const [, acl] of inOrder(acls)) yield { type: 'AccessControlEntry', ...acl };
  },
});
