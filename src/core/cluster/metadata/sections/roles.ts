import { OPERATION, PATTERN, PERMISSION, RESOURCE, WILDCARD } from '../../../protocol/access/access.ts';
import { markerNameOf } from '../../../protocol/access/roles.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import { type AclImage, aclKey } from './acls.ts';

/** A principal and its `StoredGrant`. */
const fields = struct({ principal: string(), role: string(), name: string(), options: string() });

const records = {
  Role: { id: 230, since: FEATURE_LEVEL.roles, fields },
  RemoveRole: { id: 231, since: FEATURE_LEVEL.roles, fields },
};

export type RoleImage = FieldsOf<typeof records, 'Role'>;

/** Returns the entry that stands for a role where its record is unknown (`protocol/access/roles.ts`). */
export const markerOf = (role: RoleImage): AclImage => ({
  resourceType: RESOURCE.transactionalId,
  resourceName: markerNameOf(role),
  patternType: PATTERN.literal,
  principal: role.principal,
  host: WILDCARD,
  operation: OPERATION.describe,
  permissionType: PERMISSION.deny,
});

/** The granted roles, by the `aclKey` of their markers. */
export const roles = section({
  empty: { roles: persistentMap() as PersistentMap<string, RoleImage> },
  records,
  apply: {
    Role: ({ roles }, { type, ...role }) => ({ roles: roles.set(aclKey(markerOf(role)), role) }),
    RemoveRole: ({ roles }, role) => ({ roles: roles.delete(aclKey(markerOf(role))) }),
  },
  *recordsOf({ roles }) {
    for (const [, role] of inOrder(roles)) yield { type: 'Role', ...role };
  },
});
