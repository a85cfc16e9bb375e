/** What backups and restores add to a node. `metadata.ts` has what they add to the cluster metadata. */

import { BackupCoordinator } from '../cluster/coordinator/backups/coordinator.ts';
import {
  beginBackup,
  describeBackups,
  endBackup,
  listBackupOffsets,
  readBackupMetadata,
  readBackupRecords,
  renewBackup,
} from '../server/apis/handlers/backups.ts';
import * as restoreApis from '../server/apis/handlers/restore.ts';
import type { Feature } from '../server/feature.ts';
import { backupHolds } from '../server/partitions/backup-holds.ts';
import { cutSourcesOf } from './cut-sources.ts';
import { RESTORE_CONTROLLER } from './deciders.ts';

export const BACKUPS: Feature = {
  apis: [
    beginBackup,
    describeBackups,
    endBackup,
    listBackupOffsets,
    readBackupMetadata,
    readBackupRecords,
    renewBackup,
    ...Object.values(restoreApis),
  ],
  controller: RESTORE_CONTROLLER,
  attach: (node) => ({
    coordinator: new BackupCoordinator(cutSourcesOf(node)),
    logHolds: backupHolds(
      () => node.store.image,
      () => node.link,
      node.ports('storage'),
      () => node.erasure,
    ),
  }),
};
