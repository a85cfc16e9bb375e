/**
 * Evaluates the roles that permit only the calls of one action. Such a role lends its holder Kafka's operations for
 * those calls alone, so the access rules of an API stay the only check.
 */

import type { AclImage } from '../cluster/metadata/acls.ts';
import type { MetadataImage } from '../cluster/metadata/image.ts';
import { isFeeder, rolesIn } from '../cluster/metadata/roles.ts';
import {
  OPERATION,
  type Operation,
  PATTERN,
  PERMISSION,
  RESOURCE,
  type Resource,
  WILDCARD,
} from '../protocol/access/access.ts';
import { apiActionOf } from '../protocol/access/actions.ts';
import { callPermissionsOf } from '../protocol/access/roles.ts';
import type { AnyApi } from '../protocol/api.ts';
import { FEATURE_LEVEL } from '../protocol/feature-levels.ts';
import { Fetch } from '../protocol/messages/fetch.ts';
import type { Fields } from './admission.ts';
import { Permissions, type Sender } from './permissions.ts';

export const ADDER = 'adder';
const feederOf = (mirror: unknown): string => `standby-target ${mirror}`;
const NO_BYPASS = { superUsers: [], allowEveryoneIfNoAclFound: false };

/** Returns the role whose permissions count in a request, if there is one. */
export function roleFor(
  api: Pick<AnyApi, 'name' | 'action'>,
  request: Fields,
  image: MetadataImage,
): string | undefined {
  if (api.name === Fetch.name) {
    const mirror = image.rules.mirrorOf(image, api.name, request);
    return mirror && feederOf(mirror);
  }
  const { action, role } = apiActionOf(api);
  if (action === 'add' || image.rules.preparesAddition(image, api.name, request)) return ADDER;
  return role === 'standby-target' ? feederOf(image.rules.mirrorOf(image, api.name, request)) : role;
}

export class RolePermissions {
  readonly #acls: Permissions;
  readonly #byRole = new Map<string, Permissions>();

  constructor(image: MetadataImage, acls: Permissions) {
    this.#acls = acls;
    const entries = new Map<string, AclImage[]>();
    for (const held of image.featureLevel >= FEATURE_LEVEL.roles ? rolesIn(image) : [])
      for (const { operation, resource, name } of callPermissionsOf(held)) {
        const role = isFeeder(held) ? feederOf(held.name) : held.role;
        if (!entries.has(role)) entries.set(role, []);
        entries.get(role)?.push({
          principal: held.principal,
          host: WILDCARD,
          permissionType: PERMISSION.allow,
          operation: OPERATION[operation],
          resourceType: RESOURCE[resource],
          resourceName: name,
          patternType: PATTERN.literal,
        });
      }
    for (const [role, own] of entries) this.#byRole.set(role, new Permissions(own, NO_BYPASS));
  }

  get isEmpty(): boolean {
    return this.#byRole.size === 0;
  }

  /** Deny entries apply, and so does the removal of the `describe` entry that came with the role. */
  may(role: string, sender: Sender, operation: Operation, resource: Resource, name: string): boolean {
    return (
      this.#byRole.get(role)?.may(sender, operation, resource, name) === true &&
      this.#acls.keyScope(sender, 'describe', resource, name) === undefined &&
      !this.#acls.isForbidden(sender, operation, resource, name)
    );
  }

  mayOnAnyTopic(role: string, sender: Sender, operation: Operation): boolean {
    return this.#byRole.get(role)?.mayOnAny(sender, operation, 'topic') === true;
  }
}
