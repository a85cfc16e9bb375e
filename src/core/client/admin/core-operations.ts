/** The operations of `CoreAdmin` that few web pages use, and that it therefore loads on demand. */

export { electLeaders } from './elections.ts';
export { alterGroupOffsets, committedOffsets, deleteGroup, describeGroup, listGroups } from './groups.ts';
export { describeHealth } from './health/cluster-health.ts';
export { countReplicas, describeLogDirs } from './log-dirs.ts';
export { deleteRecordsBefore } from './logs.ts';
export { clearMissedDeletions, describeGroupLag } from './missed-deletions.ts';
export { planOffsetReset, resetOffsets } from './offset-reset.ts';
export { alterQuotas, describeQuotas } from './quotas.ts';
export { alterReassignments, listReassignments } from './reassignments.ts';
export {
  cancelOperation,
  describeOperation,
  planOperation,
  startOperation,
} from './rebalance/cluster-operations.ts';
export { planDrain, planRebalance } from './rebalance/placement.ts';
export { abortTransaction, describeTransaction, listTransactions } from './transactions.ts';
export { addVoter, admitBroker, describeQuorum, removeVoter, unregisterBroker } from './voters.ts';
