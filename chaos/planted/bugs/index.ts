import type { PlantedBug } from '../planted-bug.ts';
import { APPLICATION_BUGS } from './applications.ts';
import { BACKUP_BUGS } from './backups.ts';
import { CLAIMABLE_JOB_BUGS } from './claimable-jobs.ts';
import { CLIENT_BUGS } from './clients.ts';
import { COMPACTION_BUGS } from './compaction.ts';
import { CONTENDED_BUGS } from './contended.ts';
import { DRILL_BUGS } from './drills.ts';
import { GROUP_BUGS } from './groups.ts';
import { JOB_STORE_BUGS } from './job-stores.ts';
import { JOURNAL_BUGS } from './journal.ts';
import { LIMIT_BUGS } from './limits.ts';
import { LOGIN_BUGS } from './logins.ts';
import { LOOKUP_BUGS } from './lookups.ts';
import { MIRROR_BUGS } from './mirrors.ts';
import { OPERATION_BUGS } from './operations.ts';
import { PARTIAL_FAILURE_BUGS } from './partial.ts';
import { PROGRAM_BUGS } from './programs.ts';
import { QUEUE_BUGS } from './queues.ts';
import { QUORUM_BUGS } from './quorum.ts';
import { QUORUM_RECOVERY_BUGS } from './quorum-recovery.ts';
import { REPLICATION_BUGS } from './replication.ts';
import { STORAGE_BUGS } from './storage.ts';
import { STREAM_BUGS } from './streams.ts';
import { SUBSCRIPTION_BUGS } from './subscriptions.ts';
import { TIER_BUGS } from './tiers.ts';
import { TRACKED_JOB_BUGS } from './tracked-jobs.ts';
import { TRANSACTION_BUGS } from './transactions.ts';
import { UPGRADE_BUGS } from './upgrades.ts';
import { VALUE_BUGS } from './values.ts';
import { VOTER_BUGS } from './voters.ts';
import { WRONG_NODE_BUGS } from './wrong-node.ts';

export const PLANTED_BUGS: readonly PlantedBug[] = [
  ...QUORUM_BUGS,
  ...REPLICATION_BUGS,
  ...STORAGE_BUGS,
  ...JOURNAL_BUGS,
  ...GROUP_BUGS,
  ...VOTER_BUGS,
  ...CONTENDED_BUGS,
  ...UPGRADE_BUGS,
  ...COMPACTION_BUGS,
  ...TRANSACTION_BUGS,
  ...LOGIN_BUGS,
  ...CLIENT_BUGS,
  ...BACKUP_BUGS,
  ...MIRROR_BUGS,
  ...QUEUE_BUGS,
  ...TRACKED_JOB_BUGS,
  ...JOB_STORE_BUGS,
  ...SUBSCRIPTION_BUGS,
  ...LOOKUP_BUGS,
  ...TIER_BUGS,
  ...DRILL_BUGS,
  ...STREAM_BUGS,
  ...QUORUM_RECOVERY_BUGS,
  ...PARTIAL_FAILURE_BUGS,
  ...CLAIMABLE_JOB_BUGS,
  ...LIMIT_BUGS,
  ...APPLICATION_BUGS,
  ...WRONG_NODE_BUGS,
  ...PROGRAM_BUGS,
  ...VALUE_BUGS,
  ...OPERATION_BUGS,
];
