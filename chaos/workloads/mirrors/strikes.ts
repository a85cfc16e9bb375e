/** The faults of the machines that a plan does not know: the second cluster and the mirror processes. */

import type { SimCluster } from '../../cluster/sim-cluster.ts';
import type { Prng } from '../../sim/prng.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { MirrorMachine } from './machine.ts';

/** Powers a node off for a moment, and returns false if the cluster has not recovered from the previous fault. */
export async function strikeNode(cluster: SimCluster, random: Prng, clock: ClientMachine): Promise<boolean> {
  if (!cluster.isReady) return false;
  const member = random.pick(cluster.nodes);
  cluster.kill(member, 'power');
  await clock.sleep(random.between(100, 1_500));
  cluster.start(member);
  return true;
}

/** Kills or pauses a process. A pause can outlast the lease, so that the process wakes up deposed. */
export async function strikeProcess(
  processes: readonly MirrorMachine[],
  random: Prng,
  clock: ClientMachine,
  restart: (process: MirrorMachine) => void,
): Promise<void> {
  const process = random.pick(processes);
  const { machine } = process.host;
  if (random.chance(0.4)) {
    machine.processCrash();
    return restart(process);
  }
  machine.pause();
  await clock.sleep(random.pick([1_000, 3_000, 13_000]));
  machine.resume();
}
