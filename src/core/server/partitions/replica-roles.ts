/** Gives this broker's replicas their roles whenever the metadata changes, and closes them at shutdown. */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { ErasureSchedule } from '../../platform/erasure.ts';
import type { Logger } from '../../platform/ports.ts';
import type { LogDirectory } from '../../storage/log/log-directory.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { AssignmentDelta } from '../../storage/replication/types.ts';
import type { BrokerLifecycle } from '../membership/broker-lifecycle.ts';
import type { LogRuns } from '../membership/log-runs.ts';
import type { NodeService } from '../node-service.ts';
import { assignmentDelta, removeStrayLogs } from './assignments.ts';

interface ReplicaRolesOptions {
  readonly nodeId: number;
  readonly incarnationId: string;
  /** True when the data directory belonged to a cluster before this start. */
  readonly wasMember: boolean;
  readonly logger: Logger;
  readonly logs: LogDirectory;
  readonly runs: LogRuns;
  readonly replicas: ReplicaManager;
  readonly lifecycle: Pick<BrokerLifecycle, 'fenced' | 'poke'>;
  image(): MetadataImage;
  /** Returns the erasure schedule that the logs must follow. */
  erasure(): ErasureSchedule | undefined;
  /** Called after the replicas have received a change. */
  onAssigned(delta: AssignmentDelta): void;
}

export class ReplicaRoles implements NodeService {
  readonly #options: ReplicaRolesOptions;
  /** The schedule with which the replicas were last configured. */
  #assignedErasure: ErasureSchedule | undefined;
  #isClosed = false;

  constructor(options: ReplicaRolesOptions) {
    this.#options = options;
    this.#assignedErasure = options.erasure();
  }

  onApplied(before: MetadataImage, after: MetadataImage): void {
    const { nodeId, replicas } = this.#options;
    const erasure = this.#options.erasure();
    const delta = assignmentDelta(before, after, nodeId, erasure, this.#assignedErasure);
    this.#assignedErasure = erasure;
    void replicas.applyAssignments(delta);
    this.#followRegistration();
    this.#options.onAssigned(delta);
  }

  close(): void {
    this.#isClosed = true;
    this.#options.replicas.close();
  }

  /**
   * Lets replicas become leaders or followers once the local metadata shows that this process has registered
   * with the controller. Until then, the metadata may still contain roles from before the restart.
   */
  #followRegistration(): void {
    const { nodeId, incarnationId, wasMember, logger, logs, runs, replicas, lifecycle, image } =
      this.#options;
    const registered = image().brokers.get(nodeId);
    if (registered?.incarnationId !== incarnationId) return;
    if (registered.epoch !== replicas.brokerEpoch) {
      replicas.setBrokerEpoch(registered.epoch);
      if (wasMember) removeStrayLogs(image(), nodeId, logs, replicas, logger);
      void logs.markLossReported();
    }
    if (registered.runId === runs.id && !this.#isClosed) runs.onStored(logger);
    if (lifecycle.fenced) lifecycle.poke();
  }
}
