/** Formats the status of an operation. */

import { partitionName } from '../../core/client/topic-partition.ts';
import { nameOf } from '../../core/protocol/scaling/operation.ts';
import type { ClusterOperation, ClusterOperationState } from '../../core/protocol/scaling/types.ts';
import { partitionsText } from '../execute-reassignments.ts';
import { table } from '../output.ts';
import { sizeText } from '../partition-table.ts';

const MOVES_SHOWN_MAX = 20;

const STATES: Readonly<Record<ClusterOperationState, string>> = {
  planning: 'is planning',
  voters: 'is changing the voters',
  configuring: 'is changing configs',
  copying: 'is copying',
  stopping: 'waits for its nodes to stop',
  cancelling: 'is being cancelled',
  done: 'is done',
  cancelled: 'was cancelled',
};

const rateText = (bytesPerSec: number): string => `${sizeText(bytesPerSec)}/s`;

function timeText(ms: number): string {
  const seconds = Math.ceil(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

export function progressText(operation: ClusterOperation): string {
  const { movedPartitions, totalPartitions, copiedBytes, totalBytes, bytesPerSec, remainingMs } = operation;
  const pace = remainingMs === null ? '' : `, ${rateText(bytesPerSec)}, about ${timeText(remainingMs)} left`;
  return `${movedPartitions} of ${partitionsText(totalPartitions)}, ${sizeText(copiedBytes)} of ${sizeText(totalBytes)}${pace}`;
}

export function statusText(operation: ClusterOperation): string {
  const { id, state, obstacle, warnings, startedMs, endedMs, throttleBytesPerSec, moves } = operation;
  const at = (ms: number) => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');
  const rows = moves
    .toSorted((a, b) => b.bytesPerSec - a.bytesPerSec)
    .slice(0, MOVES_SHOWN_MAX)
    .map((move) => [
      partitionName(move),
      move.from.join(','),
      move.to.join(','),
      `${sizeText(move.copiedBytes)} of ${sizeText(move.totalBytes)}`,
      rateText(move.bytesPerSec),
      move.remainingMs === null ? null : timeText(move.remainingMs),
    ]);
  return [
    `Operation ${id}, "${nameOf(operation)}", ${obstacle && state !== 'stopping' ? 'stands still' : STATES[state]}.`,
    `Started: ${at(startedMs)}${endedMs === null ? '' : `, ended: ${at(endedMs)}`}`,
    `Moved: ${progressText(operation)}`,
    ...(throttleBytesPerSec === null || endedMs !== null
      ? []
      : [`Throttle: ${rateText(throttleBytesPerSec)} per node`]),
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...(obstacle ? [`Obstacle (${obstacle.code}): ${obstacle.message}`] : []),
    ...(rows.length > 0 ? ['', table(['partition', 'from', 'to', 'copied', 'rate', 'left'], rows)] : []),
    ...(moves.length > rows.length ? [`and ${moves.length - rows.length} more`] : []),
  ].join('\n');
}
