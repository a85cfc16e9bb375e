import type { NodeParts } from '../../core/server/feature.ts';
import { ListBackupOffsets } from '../protocol/messages/backups.ts';
import type { CutSources } from './cut.ts';

/** Returns what the coordinators of backups and standbys need from their node to take a cut. */
export function cutSourcesOf({
  ports,
  active,
  context,
  sender,
}: NodeParts): CutSources & ReturnType<NodeParts['ports']> {
  return {
    ...ports('coordinator'),
    log: active.controller,
    transactions: active.transactions,
    clusterId: () => context.clusterId() ?? '',
    listBackupOffsets: (leaderId, request, timeoutMs) =>
      sender.on('control')(leaderId, ListBackupOffsets, request, timeoutMs),
  };
}
