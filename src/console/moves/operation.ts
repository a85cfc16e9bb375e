/** The cluster's operation, which the home page and the page of the moves both show. */

import type { ClusterOperation, ClusterOperationKind, ClusterOperationState } from '../../client/index.ts';
import { Feed } from '../feed.ts';
import { admin } from '../session.ts';
import { bytes, count, counted, duration } from '../text/format.ts';

/** The running operation, or else the last one. */
export const operation = new Feed(
  () => admin().describeOperation(),
  (last) => (last?.endedMs === null ? 1_000 : 2_000),
);

const TITLES: Readonly<Record<ClusterOperationKind, string>> = {
  scale: 'Scale the cluster',
  rebalance: 'Rebalance the partitions',
  drain: 'Drain',
  remove: 'Remove',
  replace: 'Replace the replicas of dead',
  repair: 'Move replicas back to',
};

const STATES: Readonly<Record<ClusterOperationState, string>> = {
  planning: 'planning',
  voters: 'changing voters',
  configuring: 'changing configs',
  copying: 'copying',
  stopping: 'waiting for shutdown',
  cancelling: 'cancelling',
  done: 'done',
  cancelled: 'cancelled',
};

export function titleOf({
  kind,
  nodes = [],
}: Pick<ClusterOperation, 'kind'> & { nodes?: readonly number[] | undefined }): string {
  return nodes.length === 0
    ? TITLES[kind]
    : `${TITLES[kind]} node${nodes.length > 1 ? 's' : ''} ${nodes.join(', ')}`;
}

export const stateText = ({ state, obstacle }: ClusterOperation): string =>
  obstacle && state !== 'stopping' ? 'blocked' : STATES[state];

/** The cluster words obstacles and warnings as clauses. */
export const sentence = (clause: string): string =>
  `${/^[a-z]+ /.test(clause) ? clause.charAt(0).toUpperCase() + clause.slice(1) : clause}${clause.endsWith('.') ? '' : '.'}`;

export function progressText(running: ClusterOperation): string {
  const { movedPartitions, totalPartitions, copiedBytes, totalBytes, bytesPerSec, remainingMs, obstacle } =
    running;
  if (totalPartitions === 0) return '';
  const pace =
    remainingMs === null || obstacle
      ? ''
      : `, ${bytes(bytesPerSec)}/s, about ${remainingText(remainingMs)} left`;
  return `Moved ${count(movedPartitions)} of ${counted(totalPartitions, 'partition')}, ${bytes(copiedBytes)} of ${bytes(totalBytes)}${pace}.`;
}

/** An estimate is never more exact than a second. */
export const remainingText = (ms: number): string => duration(Math.max(1_000, ms));
