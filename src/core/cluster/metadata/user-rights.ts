/** Finds what a new user would inherit from an earlier one of the same name. */

import { PERMISSION } from '../../protocol/access/access.ts';
import { EVERYBODY } from './acls.ts';
import type { MetadataImage } from './image.ts';
import { inOrder } from './in-order.ts';
import type { MetadataRecord } from './records.ts';
import { entriesIn, removalsOf, roleIn } from './roles.ts';

export interface UserRight {
  readonly user: string;
  readonly removal: MetadataRecord;
}

/** Yields the grants and quotas of some users. DENY entries give nothing, so they are left out. */
export function* rightsOf(image: MetadataImage, users: ReadonlySet<string>): Generator<UserRight> {
  if (users.size === 0) return;
  const userOf = (principal: string) => principal.slice('User:'.length);
  const isOwn = ({ principal }: { readonly principal: string }) =>
    principal.startsWith('User:') && principal !== EVERYBODY && users.has(userOf(principal));
  for (const acl of entriesIn(image))
    if (isOwn(acl) && (acl.permissionType === PERMISSION.allow || roleIn(acl)))
      for (const removal of removalsOf(image, acl)) yield { user: userOf(acl.principal), removal };
  for (const { entity, values } of image.clientQuotas.values()) {
    const user = entity.find(({ entityType }) => entityType === 'user')?.entityName;
    if (user && users.has(user))
      for (const [key] of inOrder(values))
        yield { user, removal: { type: 'ClientQuota', entity, key, value: 0, isRemoved: true } };
  }
}
