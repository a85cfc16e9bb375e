/** A declaration as plain data, without functions or secrets. `apply` plans from it. */

import type { SinkConfig } from '../connectors/sinks/config.ts';
import type { ScheduleOptions } from '../queues/client/adding/add-types.ts';
import type { JobPriority, QueueSettings } from '../queues/client/types.ts';

/** What end users may read: their `own` keys or job ids, `all`, or those that match patterns such as `{team}/*`. */
export type EndUsers = 'own' | 'all' | readonly string[];

/** What topics, queues, tables and views have in common. They share one namespace. */
export interface ResourceModel {
  /** The declared name, which is also the name in the cluster. */
  readonly name: string;
  /** The number of partitions. Defaults to 1 for a queue, and otherwise to the cluster's default. */
  readonly partitions?: number;
  /** The replication factor. Defaults to that of the cluster. */
  readonly replicationFactor?: number;
  /** What end users may read. By default, they may read nothing. */
  readonly endUsers?: EndUsers;
}

/** A declared topic, or the topic of a table or view. */
export interface TopicModel extends ResourceModel {
  /** All topic configs, including the compaction and key index of a table or view. */
  readonly configs: Readonly<Record<string, string>>;
}

/** A declared queue. */
export interface QueueModel extends ResourceModel {
  /** The declared settings. Any other setting has its default. */
  readonly settings: QueueSettings;
  /** Whether jobs without a `jobId` are tracked too. */
  readonly track: boolean;
  /** Whether the application may also retry, redrive and delete jobs. */
  readonly operator?: boolean;
  /** Whether the application declares a worker for the queue. */
  readonly hasWorker: boolean;
}

/** The timing of a schedule, and the options of its jobs. */
export type ScheduleTiming = Pick<
  ScheduleOptions<JobPriority>,
  'cron' | 'everyMs' | 'timeZone' | 'skipIfUnfinished' | 'key' | 'priority' | 'track'
>;

/** A declared schedule: the arguments of `queue.schedule`. */
export interface ScheduleModel {
  /** The id of the schedule. */
  readonly name: string;
  /** The queue of its jobs. */
  readonly queue: string;
  /** The validated value of each job, as JSON reads it back. */
  readonly value: unknown;
  /** The timing. */
  readonly options: ScheduleTiming;
}

/** A captured table, whose topic has plain rows. */
export interface TableModel extends TopicModel {
  /** The captured columns. By default, all are captured. */
  readonly columns?: readonly string[] | undefined;
  /** `TABLE` or `SCHEMA.TABLE` in the database. */
  readonly table: string;
}

/** A view. Each is a streams application of its own, so adding or removing one does not disturb the others. */
export interface ViewModel extends TopicModel {
  /** The id of the streams application. */
  readonly applicationId: string;
  /** The topics, tables and views that it reads. */
  readonly inputs: readonly string[];
}

/** A declared sink. */
export interface SinkModel {
  /** The declared name. */
  readonly name: string;
  /** The type of its store. */
  readonly kind: SinkConfig['kind'];
  /** The topic, table or view that it reads. */
  readonly from: string;
  /** Its consumer group. */
  readonly group: string;
  /** The declared topic for records that the store rejects. */
  readonly deadLetterTopic?: string;
}

/** The declared outbox. */
export interface OutboxModel {
  /** `SCHEMA.TABLE` in the database. */
  readonly table: string;
  /** The topics that it may write. */
  readonly topics: readonly string[];
  /** The queues that it may add jobs to. */
  readonly queues: readonly string[];
}

/** The result of `app.describe()`. Each list is in the order of the declaration. */
export interface AppModel {
  /** The name of the application. */
  readonly name: string;
  /** Its edition. */
  readonly edition: number;
  /** The topics, without those of tables and views. */
  readonly topics: readonly TopicModel[];
  /** The topics of other applications that this one reads. */
  readonly externalTopics?: readonly string[];
  /** The external topics that are declared as compacted. */
  readonly compactedExternals?: readonly string[];
  /** The queues. */
  readonly queues: readonly QueueModel[];
  /** The schedules. */
  readonly schedules: readonly ScheduleModel[];
  /** The captured tables. */
  readonly tables: readonly TableModel[];
  /** The views. */
  readonly views: readonly ViewModel[];
  /** The sinks. */
  readonly sinks: readonly SinkModel[];
  /** The outbox, if there is one. */
  readonly outbox?: OutboxModel;
  /** The name of the one source that captures the tables and delivers the outbox, if there are any. */
  readonly source?: string;
}
