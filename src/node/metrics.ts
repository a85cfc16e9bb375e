import { BACKUP_METRICS } from '../backups/coordinator/coordinator.ts';
import { CONTROLLER_METRICS } from '../core/cluster/controller/metrics.ts';
import { COORDINATOR_METRICS } from '../core/cluster/coordinator/metrics.ts';
import { TRANSACTION_METRICS } from '../core/cluster/coordinator/transactions/metrics.ts';
import { RAFT_METRICS } from '../core/cluster/raft/metrics.ts';
import { ISOLATION_METRICS } from '../core/platform/isolation.ts';
import { PROCESS_METRICS } from '../core/platform/metrics/process-metrics.ts';
import type { Metric } from '../core/platform/ports.ts';
import { END_USER_METRICS } from '../core/security/end-user-limiter.ts';
import { BROKER_METRICS } from '../core/server/apis/metrics.ts';
import { OBJECT_STORE_METRICS } from '../core/server/config/tiered-storage-config.ts';
import { SERVER_METRICS } from '../core/server/metrics.ts';
import { LOG_METRICS } from '../core/storage/log/metrics.ts';
import { REPLICATION_METRICS } from '../core/storage/replication/metrics.ts';
import { TIERING_METRICS } from '../core/storage/tiering/metrics.ts';
import { REMOTE_READ_METRICS } from '../core/storage/tiering/read/metrics.ts';
import { TRANSPORT_METRICS } from '../core/transport/metrics.ts';
import { HTTP_API_METRICS } from '../http/metrics.ts';
import { SUBSCRIPTION_METRICS } from '../live/subscriptions/metrics.ts';
import { MIRROR_METRICS } from '../mirrors/controller/metrics.ts';
import { STANDBY_METRICS } from '../mirrors/coordinator/coordinator.ts';
import { JOB_METRICS } from '../queues/jobs/metrics.ts';
import { SCHEDULER_METRICS } from '../queues/scheduler/metrics.ts';
import { SHARE_METRICS } from '../queues/share/metrics.ts';
import { MOVE_METRICS } from '../queues/share/move-metrics.ts';
import { REGISTRY_METRICS } from '../schemas/registry/metrics.ts';

/** Every metric of a node, beginning with those that an operator looks at first. */
export function allMetrics(): Metric[] {
  const layers: Record<string, Metric>[] = [
    SERVER_METRICS,
    ISOLATION_METRICS,
    CONTROLLER_METRICS,
    MIRROR_METRICS,
    REPLICATION_METRICS,
    COORDINATOR_METRICS,
    TRANSACTION_METRICS,
    BACKUP_METRICS,
    STANDBY_METRICS,
    SCHEDULER_METRICS,
    JOB_METRICS,
    SHARE_METRICS,
    SUBSCRIPTION_METRICS,
    MOVE_METRICS,
    HTTP_API_METRICS,
    TRANSPORT_METRICS,
    END_USER_METRICS,
    BROKER_METRICS,
    REGISTRY_METRICS,
    RAFT_METRICS,
    LOG_METRICS,
    REMOTE_READ_METRICS,
    OBJECT_STORE_METRICS,
    TIERING_METRICS,
    PROCESS_METRICS,
  ];
  return layers.flatMap((layer) => Object.values(layer));
}
