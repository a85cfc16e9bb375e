/** What backups add to the cluster metadata. */

import type { MetadataFeature } from '../../core/cluster/metadata/image.ts';
import { consoleSessions } from '../../core/cluster/metadata/sections/console-sessions.ts';
import { backups, isHeldForBackup } from './sections/backups.ts';

declare module '../../core/cluster/metadata/sections/index.ts' {
  interface FeatureSections {
    readonly backups: typeof backups;
  }
}

export const BACKUP_METADATA: MetadataFeature = {
  added: [{ after: consoleSessions, sections: [backups] }],
  rules: {
    holdsRecords: isHeldForBackup,
    // An interrupted backup must not resume, because the records up to its cut may be lost.
    afterQuorumLoss: (image) =>
      Array.from(image.backupHolds.keys(), (holdId) => ({ type: 'RemoveBackupHold', holdId })),
  },
};
