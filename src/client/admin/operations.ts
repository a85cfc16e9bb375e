/**
 * Admin operations that combine several requests. Few web pages use them, so `Admin` loads this module on demand
 * and the browser bundle keeps it in a separate chunk.
 */

export { describeBackups } from './backups.ts';
export { groupLag } from './group-lag.ts';
export { describeHealth } from './health/cluster-health.ts';
export { describeMirrors } from './mirrors.ts';
export { planOffsetReset } from './offset-reset.ts';
export { planDrain, planRebalance } from './rebalance/placement.ts';
export { alterShareOffsets, deleteShareOffsets, fetchShareOffsets, findShareGroup } from './share-groups.ts';
export { describeStreamsGroup, resetStreamsGroup } from './streams-groups.ts';
export { metadataOfMovedOffset } from './streams-semantics.ts';
export { addVoter, removeVoter, unregisterBroker } from './voters.ts';
