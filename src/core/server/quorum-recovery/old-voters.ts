/**
 * Decides whether the old voters could go on as a second cluster. Pure: no I/O.
 *
 * No protocol can prevent that: to a majority of the old voters, a recovered node that they cannot reach looks like
 * any failed node. A recovered node shuts down the voters that it reaches, and the operator must fence the others.
 */

import { QuorumRecoveryError } from './stopped-node.ts';

/** What a connection attempt to another voter has shown. */
export interface VoterProbe {
  readonly id: number;
  readonly address: string;
  /** A `stopped` voter's machine has refused the connection. A `silent` voter may be running. */
  readonly state: 'running' | 'stopped' | 'silent';
}

/**
 * @param fenced The voters that can never run with their old data again, according to the operator.
 * @throws QuorumRecoveryError
 */
export function checkOldVoters(
  probes: readonly VoterProbe[],
  voterCount: number,
  fenced: readonly number[],
): void {
  const unknown = fenced.find((id) => !probes.some((probe) => probe.id === id));
  if (unknown !== undefined)
    throw new QuorumRecoveryError(`node ${unknown} is not one of the other voters; correct --fenced`);
  // A recovered node shuts the old voters down, so a recovery on the wrong machine would stop a healthy cluster.
  const running = probes.find(({ state }) => state === 'running');
  if (running)
    throw new QuorumRecoveryError(
      `voter ${running.id} accepts connections at ${running.address}, so the quorum may not be lost; ` +
        'stop all nodes first, or pass --force if another program uses that address',
    );
  const silent = probes.filter(({ id, state }) => state === 'silent' && !fenced.includes(id));
  if (silent.length <= voterCount / 2) return;
  throw new QuorumRecoveryError(
    `this machine cannot reach a majority of the voters: ${silent.map(({ id, address }) => `${id} at ${address}`).join(', ')}. ` +
      'They may be running behind a network partition, and would acknowledge writes that are then lost. ' +
      `Destroy their disks or power their machines off permanently, and then pass --fenced ${silent.map(({ id }) => id).join(',')}`,
  );
}
