import { CONTROLLER_METRICS } from '../cluster/controller/metrics.ts';
import { BACKUP_METRICS } from '../cluster/coordinator/backups/coordinator.ts';
import { COORDINATOR_METRICS } from '../cluster/coordinator/metrics.ts';
import { STANDBY_METRICS } from '../cluster/coordinator/standbys/coordinator.ts';
import { TRANSACTION_METRICS } from '../cluster/coordinator/transactions/metrics.ts';
import { RAFT_METRICS } from '../cluster/raft/metrics.ts';
import { MIRROR_METRICS } from '../mirrors/metrics.ts';
import { ISOLATION_METRICS } from '../platform/isolation.ts';
import { PROCESS_METRICS } from '../platform/metrics/process-metrics.ts';
import type { Metric } from '../platform/ports.ts';
import { JOB_METRICS } from '../queues/jobs/metrics.ts';
import { SCHEDULER_METRICS } from '../queues/scheduler/metrics.ts';
import { SHARE_METRICS } from '../queues/share/metrics.ts';
import { MOVE_METRICS } from '../queues/share/move-metrics.ts';
import { END_USER_METRICS } from '../security/end-user-limiter.ts';
import { BROKER_METRICS } from '../server/apis/metrics.ts';
import { OBJECT_STORE_METRICS } from '../server/config/tiered-storage-config.ts';
import { HTTP_API_METRICS } from '../server/http/metrics.ts';
import { SERVER_METRICS } from '../server/metrics.ts';
import { SUBSCRIPTION_METRICS } from '../server/subscriptions/metrics.ts';
import { LOG_METRICS } from '../storage/log/metrics.ts';
import { REPLICATION_METRICS } from '../storage/replication/metrics.ts';
import { TIERING_METRICS } from '../storage/tiering/metrics.ts';
import { REMOTE_READ_METRICS } from '../storage/tiering/read/metrics.ts';
import { TRANSPORT_METRICS } from '../transport/metrics.ts';
import { REGISTRY_METRICS } from '../transport/registry-metrics.ts';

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
