/** Converts between the records of roles and their markers, so that whatever copies or removes ACL entries covers roles. */

import { parseMarkerName } from '../../protocol/access/roles.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type { MetadataImage } from './image.ts';
import type { MetadataRecord } from './records.ts';
import { type AclImage, aclKey } from './sections/acls.ts';
import { markerOf, type RoleImage } from './sections/roles.ts';

type Access = Pick<MetadataImage, 'acls' | 'roles'>;

/** Returns the role of which an entry is the marker. */
export function roleIn(entry: AclImage): RoleImage | undefined {
  const grant = parseMarkerName(entry.resourceName);
  const role = grant && { principal: entry.principal, ...grant };
  return role && aclKey(markerOf(role)) === aclKey(entry) ? role : undefined;
}

/** Returns all roles, including those that are still stored as markers. */
export const rolesIn = ({ acls, roles }: Access): RoleImage[] => [
  ...roles.values(),
  ...[...acls.values()].flatMap((acl) => roleIn(acl) ?? []),
];

/** Returns the ACL entries, and the markers of the roles. */
export const entriesIn = ({ acls, roles }: Access): AclImage[] => [
  ...acls.values(),
  ...Array.from(roles.values(), markerOf),
];

/** Returns the entry or the marker that has this `aclKey`. */
export function entryAt({ acls, roles }: Access, key: string): AclImage | undefined {
  const role = roles.get(key);
  return role ? markerOf(role) : acls.get(key);
}

/** Returns the record that stores an entry or a marker, which must be new. */
export function additionOf({ featureLevel }: MetadataImage, entry: AclImage): MetadataRecord {
  const role = featureLevel >= FEATURE_LEVEL.roles && roleIn(entry);
  return role ? { type: 'Role', ...role } : { type: 'AccessControlEntry', ...entry };
}

/** Returns the records that remove an entry or a marker. */
export function removalsOf({ acls, roles }: Access, entry: AclImage): MetadataRecord[] {
  const key = aclKey(entry);
  const role = roles.get(key);
  if (role) return [{ type: 'RemoveRole', ...role }];
  return acls.has(key) ? [{ type: 'RemoveAccessControlEntry', ...entry }] : [];
}

/** The holder of this role decides who the cluster's users are, so no standby and no restore inherits it. */
export const isFeeder = (role: RoleImage | undefined): boolean => role?.role === 'standby-target';
