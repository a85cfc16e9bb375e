/**
 * The admin operations that few web pages use. `Admin` loads this module on demand, so the browser bundle keeps it
 * in a separate chunk.
 */

export { describeBackups } from './backups.ts';
export { electLeaders } from './elections.ts';
export { groupLag } from './group-lag.ts';
export { describeHealth } from './health/cluster-health.ts';
export { countReplicas, describeLogDirs } from './log-dirs.ts';
export { deleteRecords } from './logs.ts';
export { describeMirrors } from './mirrors.ts';
export { clearMissedDeletions, missedDeletionsOf } from './missed-deletions.ts';
export { planOffsetReset } from './offset-reset.ts';
export { alterQuotas, describeQuotas } from './quotas.ts';
export { alterReassignments, listReassignments } from './reassignments.ts';
export {
  cancelOperation,
  describeOperation,
  planOperation,
  startOperation,
} from './rebalance/cluster-operations.ts';
export { planDrain, planRebalance } from './rebalance/placement.ts';
export { alterShareOffsets, deleteShareOffsets, fetchShareOffsets, findShareGroup } from './share-groups.ts';
export { describeStreamsGroup, resetStreamsGroup } from './streams-groups.ts';
export { metadataOfMovedOffset } from './streams-semantics.ts';
export { abortTransaction, describeTransaction, listTransactions } from './transactions.ts';
export { addVoter, admitBroker, describeQuorum, removeVoter, unregisterBroker } from './voters.ts';
