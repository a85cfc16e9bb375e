import { isLost, type PartitionImage } from '../../cluster/metadata/image.ts';
import type { HttpResponse } from '../../platform/ports.ts';
import type { HttpRoute } from '../../transport/http/http-router.ts';

interface Topic {
  readonly partitions: readonly Pick<PartitionImage, 'replicas' | 'isr' | 'reassignment'>[];
}

export interface Health {
  readonly nodeId: number;
  /** Describes what the node is waiting for before it can serve requests. Undefined once the node is ready. */
  readonly waitingFor: string | undefined;
  /**
   * Set if this node cannot vote because the quorum still lists the directory id of its previous disk. The
   * value says how the vote will be restored.
   */
  readonly awaitsVote?: 'automatically' | 'from an operator' | undefined;
  readonly image: { readonly topics: { values(): Iterable<Topic> } };
}

/**
 * The health checks: `/healthz` (the process is running), `/readyz` (the node serves requests) and `/insyncz`
 * (it is also not waiting for its vote and all of its replicas are in sync, so it is safe to restart or wipe
 * the next node).
 */
export function healthRoutes(health: () => Health): HttpRoute[] {
  return [
    { method: 'GET', path: '/healthz', handle: () => ({ status: 200, body: 'ok\n' }) },
    { method: 'GET', path: '/readyz', handle: () => probeResponse('ready', health().waitingFor) },
    { method: 'GET', path: '/insyncz', handle: () => probeResponse('in sync', outOfSync(health())) },
  ];
}

function probeResponse(good: string, reason: string | undefined): HttpResponse {
  return reason === undefined ? { status: 200, body: `${good}\n` } : { status: 503, body: `${reason}\n` };
}

function outOfSync(health: Health): string | undefined {
  return health.waitingFor ?? catchingUp(health) ?? missingVote(health);
}

function catchingUp({ nodeId, image }: Health): string | undefined {
  let behind = 0;
  for (const { partitions } of image.topics.values()) {
    for (const partition of partitions) {
      // Skip a partition whose ISR is empty. It has no leader to catch up with until an unclean election, so
      // the health check could fail indefinitely.
      if (isLost(partition)) continue;
      const { replicas, isr, reassignment } = partition;
      // Ignore replicas that a reassignment is still adding: the original replicas hold all the data.
      if ((reassignment?.original ?? replicas).includes(nodeId) && !isr.includes(nodeId)) behind++;
    }
  }
  return behind === 0 ? undefined : `${behind} of its replicas to be in sync`;
}

function missingVote({ nodeId, awaitsVote }: Health): string | undefined {
  if (awaitsVote === undefined) return undefined;
  const remedy =
    awaitsVote === 'automatically'
      ? 'it is restored after limits.wipedVoterTimeoutMs'
      : `replaceWipedVoters is false: run "odradek quorum remove-voter --id ${nodeId}", then "odradek quorum add-voter --id ${nodeId}"`;
  return `its vote in the metadata quorum, which belonged to its previous disk (${remedy})`;
}
