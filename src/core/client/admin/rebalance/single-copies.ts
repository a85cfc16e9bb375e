import type { NewReassignment } from '../types.ts';

const NAMES_MAX = 5;

/** Returns the warning of the CLI and the console about a rebalance that moves partitions with one replica. */
export function singleCopyWarning(moves: readonly NewReassignment[]): string | undefined {
  const topics = [...new Set(moves.flatMap(({ topic, replicas }) => (replicas?.length === 1 ? topic : [])))];
  if (topics.length === 0) return undefined;
  const more = topics.length > NAMES_MAX ? ` and ${topics.length - NAMES_MAX} more` : '';
  return (
    `This rebalance spreads topics that have only one replica (${topics.slice(0, NAMES_MAX).join(', ')}${more}), ` +
    'so the failure of any node will take some of them offline. To replicate them, run "odradek cluster scale".'
  );
}
