/**
 * A *feeder* stores cuts with the role `standby-target`, and does not administer the standby. It can forge any item, so
 * its users, ACLs and quotas are stored under keys of their own, and take effect when an administrator seals the standby.
 */

import type { MetadataRecord } from '../../../core/cluster/metadata/records.ts';
import { aclKey } from '../../../core/cluster/metadata/sections/acls.ts';
import { credentialKey } from '../../../core/cluster/metadata/sections/scram-credentials.ts';
import { PERMISSION } from '../../../core/protocol/access/access.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { ACL_PREFIX, USER_PREFIX } from '../../metadata/followed-items.ts';

/** Precedes the key of a deferred item. Empty data is a deferred removal. */
export const DEFERRED_PREFIX = 'deferred ';

/** Leaves room for the prefix. */
const KEY_CHARS_MAX = 2 ** 16;
const GROUP_RECORDS: readonly unknown[] = ['CreateGroup', 'GroupConfig', 'GroupOffsets', 'SharePartition'];

/** Returns the key that a stored item has in the source. */
export const sourceKeyOf = (key: string): string =>
  key.startsWith(DEFERRED_PREFIX) ? key.slice(DEFERRED_PREFIX.length) : key;

/** The items that a feeder changes at once. Any new kind of item is deferred. */
export const isOfGroup = (record: MetadataRecord | undefined): boolean =>
  GROUP_RECORDS.includes(record?.type);

/** True if removing the item ends access, which must not wait. */
export const givesAccess = (record: MetadataRecord | undefined): boolean =>
  record?.type === 'ScramCredential' ||
  (record?.type === 'AccessControlEntry' && record.permissionType === PERMISSION.allow);

/** A key decides whether a user or an ACL counts as the standby's own. @throws KafkaError if it is that of another item */
export function checkKey(key: string, record: MetadataRecord | undefined): void {
  if (key.length > KEY_CHARS_MAX || !isKeyOf(key, record))
    throw new KafkaError('INVALID_REQUEST', `an item with a ${record?.type} record has an invalid key`);
}

function isKeyOf(key: string, record: MetadataRecord | undefined): boolean {
  if (record?.type === 'ScramCredential') return key === USER_PREFIX + credentialKey(record);
  if (record?.type === 'AccessControlEntry') return key === ACL_PREFIX + aclKey(record);
  return ![USER_PREFIX, ACL_PREFIX, DEFERRED_PREFIX].some((prefix) => key.startsWith(prefix));
}
