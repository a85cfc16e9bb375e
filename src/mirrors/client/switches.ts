/** Describes the planned switches that have frozen a cluster, for `cluster describe` and the console. */

import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { bounded } from '../../core/client/waiting.ts';
import {
  DescribeFreezes,
  FREEZE_STATE,
  type FreezeDescription,
} from '../../core/protocol/messages/freeze.ts';

export interface SwitchNotice {
  /** False while clients wait for the switch. */
  readonly isFinished: boolean;
  readonly text: string;
}

/** Returns nothing if the request fails, as it does below its feature level or without a controller. */
export async function describeSwitches(cluster: Cluster, timeoutMs = 2_000): Promise<SwitchNotice[]> {
  const found = await bounded(cluster, { timeoutMs }, () => cluster.sendHedged(DescribeFreezes, {})).then(
    ({ freezes }) => freezes,
    () => [],
  );
  return found.map((freeze) => ({ isFinished: freeze.state === FREEZE_STATE.moved, text: textOf(freeze) }));
}

function textOf({ state, address, isWhole, startedMs, topicIds }: FreezeDescription): string {
  if (state === FREEZE_STATE.moved)
    return isWhole
      ? `Applications are redirected to the cluster at ${address}, which has taken over in a planned switch.`
      : `Topics that have moved to the cluster at ${address}, and are read-only here: ${topicIds.length}.`;
  const stopped = state === FREEZE_STATE.draining ? 'deliveries' : 'deliveries and writes';
  const cancel = state < FREEZE_STATE.released ? ', or add --cancel' : '';
  return `A planned switch to ${address} began at ${new Date(startedMs).toISOString()}, and has stopped ${stopped}. Unless "odradek mirror promote" is still running, run it again${cancel}.`;
}
