import type { QuorumDescription } from '../client/node.ts';
import { votersDuplicated, votersLost } from '../core/protocol/recovery/voter-states.ts';
import { table } from './output.ts';
import { bold, red } from './style.ts';

/** Formats the metadata quorum, with each node's role and lag as seen by the leader. */
export function quorumText(quorum: QuorumDescription, { directories = false } = {}): string {
  const { leaderId, leaderEpoch, highWatermark, currentVoters, observers } = quorum;
  const nodes = [
    ...currentVoters.map((node) => ({ ...node, role: node.replicaId === leaderId ? 'leader' : 'voter' })),
    ...observers.map((node) => ({ ...node, role: 'observer' })),
  ];
  const end = Math.max(0, ...nodes.map(({ logEndOffset }) => logEndOffset));
  const rows = nodes.map(({ replicaId, directoryId, role, logEndOffset, lastResponseMsAgo }) => [
    replicaId,
    ...(directories ? [directoryId] : []),
    role,
    logEndOffset < 0 ? null : logEndOffset,
    logEndOffset < 0 ? null : end - logEndOffset,
    role === 'leader' || lastResponseMsAgo < 0 ? null : `${(lastResponseMsAgo / 1000).toFixed(1)} s ago`,
  ]);
  const titles = ['node', ...(directories ? ['directory'] : []), 'role', 'log end', 'lag', 'last answer'];
  const [head = '', ...lines] = table(titles, rows).split('\n');
  return [
    `metadata quorum: leader ${leaderId}, epoch ${leaderEpoch}, committed ${highWatermark}`,
    bold(head),
    ...lines,
    ...votersDuplicated(quorum).map((id) =>
      red(
        `a second process has used the node id ${id} with another data directory: stop it, or correct its nodeId`,
      ),
    ),
    ...votersLost(quorum).map((id) =>
      red(`node ${id} restarted with a different disk and is not voting: the quorum is missing a voter`),
    ),
  ].join('\n');
}
