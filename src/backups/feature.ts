/** What backups and restores add to a node. `metadata/index.ts` has what they add to the cluster metadata. */

import type { Feature } from '../core/server/feature.ts';
import { RESTORE_CONTROLLER } from './controller/deciders.ts';
import { BackupCoordinator } from './coordinator/coordinator.ts';
import { cutSourcesOf } from './coordinator/cut-sources.ts';
import {
  beginBackup,
  describeBackups,
  endBackup,
  listBackupOffsets,
  readBackupMetadata,
  readBackupRecords,
  renewBackup,
} from './handlers/backups.ts';
import * as restoreApis from './handlers/restore.ts';
import { backupHolds } from './holds.ts';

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
