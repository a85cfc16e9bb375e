/** Reads the cluster's record of its backups. */

import type { AdminCalls } from '../../core/client/admin/calls.ts';
import type { BackupStatus } from '../../core/client/admin/operation-types.ts';
import { DescribeBackups } from '../protocol/messages/backups.ts';

export function describeBackups(calls: AdminCalls): Promise<BackupStatus> {
  return calls.retry((attempt) => calls.cluster.sendAny(DescribeBackups, {}, attempt));
}
