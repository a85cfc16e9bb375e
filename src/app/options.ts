/** The options of a declaration and of its steps. */

import type { OdradekOptions } from '../client/node.ts';
import type { SinkConfig } from '../connectors/sinks/config.ts';
import type { SourceConfig } from '../connectors/sources/config.ts';
import type { QueueSettings, WorkerEvents, WorkerOptions } from '../queues/client/types.ts';
import type { StreamsOptions } from '../streams/runtime/options.ts';
import type { EndUsers, ResourceModel, ScheduleTiming } from './model.ts';
import type { Schema } from './schema.ts';

/** Client options. They override `ODRADEK_BOOTSTRAP`, `ODRADEK_ONE_ADDRESS` and the credentials in the environment. */
export type ConnectOptions = Partial<Omit<OdradekOptions, 'edition' | 'json'>>;

/** The keys of a source that a declaration does not derive. */
export type DatabaseOptions = Partial<
  Pick<
    SourceConfig,
    | 'url'
    | 'password'
    | 'passwordFile'
    | 'guard'
    | 'onSlotLost'
    | 'standbyMirror'
    | 'walRetentionMs'
    | 'startTimeoutMs'
  >
> & {
  /**
   * Names the source, and so its replication slot `odradek_NAME`, which must be unique on a PostgreSQL server. It defaults
   * to the application's name, and cannot change once the source has run.
   */
  readonly sourceName?: string | undefined;
};

/** The options of `defineApp`. */
export interface AppOptions {
  /** Up to 40 lowercase letters, digits and underscores. It names the application's groups and its source. */
  readonly name: string;
  /**
   * Starts the name of the application and of each of its parts in the cluster, such as `preview_`, so that environments
   * can share a cluster. The program keeps using the declared names. By default, there is none.
   */
  readonly prefix?: string | undefined;
  /** The edition of all of its parts. */
  readonly edition: 2027;
  /** The PostgreSQL database of its tables and its outbox. The URL defaults to `DATABASE_URL`. */
  readonly database?: string | DatabaseOptions | undefined;
  /** The options of its clients, except for those that select a cluster. `tracing` also applies to the outbox. */
  readonly client?: Omit<ConnectOptions, 'bootstrap' | 'oneAddress' | 'clusterId' | 'sasl' | 'tls'>;
}

/** The options that topics, queues, tables and views share. */
export interface ResourceOptions<Users = EndUsers> extends Omit<ResourceModel, 'name' | 'endUsers'> {
  /** What end users may read. By default, they may read nothing. */
  readonly endUsers?: Users;
}

/** The options of a resource that is one topic. */
export interface StoredOptions<Users = EndUsers> extends ResourceOptions<Users> {
  /** Topic configs, such as `retention.ms`. `cleanup.policy` follows from the declaration. */
  readonly configs?: Readonly<Record<string, string | number | boolean>>;
}

/** The options of `app.topic`. */
export interface TopicDeclaration<
  V = unknown,
  Users = EndUsers,
  Compact = boolean,
  External = boolean,
  Input = unknown,
> extends StoredOptions<Users> {
  /** The schema of the values. */
  readonly value: Schema<V, Input>;
  /** Keeps the newest value of each key, without a time limit. Views and sinks then read it as a table. Default false. */
  readonly compact?: Compact;
  /** The topic belongs to another application, so `apply` only grants reading it. `startApp` creates it. Default false. */
  readonly external?: External;
}

/** The options of `app.queue`. A setting that is omitted has its default. */
export interface QueueDeclaration<V = unknown, R = unknown, P = unknown, Users = EndUsers, Input = unknown>
  extends ResourceOptions<Users>,
    QueueSettings {
  /** The schema of a job's value. */
  readonly value: Schema<V, Input>;
  /** The schema of the worker's results. */
  readonly result?: Schema<R>;
  /** The schema of the worker's progress. */
  readonly progress?: Schema<P>;
  /** Also tracks the jobs without a `jobId`, including those of the outbox and of schedules. Default false. */
  readonly track?: boolean;
  /**
   * Makes `apply` also grant the role `operator`. With ACLs, the application requires it to retry a failed job, to redrive
   * or purge dead letters, and for `clean`. The role also permits deleting the queue. Default false.
   */
  readonly operator?: boolean;
}

/** The options of `app.schedule`. It requires either `cron` or `everyMs`. */
export interface ScheduleDeclaration<Queue = string, V = unknown> extends ScheduleTiming {
  /** The queue of the jobs. */
  readonly queue: Queue;
  /** The value of each job. */
  readonly value: V;
}

/** The table keys of a source that a declaration does not derive. `table` defaults to the declared name. */
export type CaptureOptions = Partial<
  Omit<Exclude<NonNullable<SourceConfig['tables']>[number], string>, 'topic' | 'format'>
>;

/** The options of `app.table`. */
export interface TableDeclaration<V = unknown, Users = EndUsers>
  extends StoredOptions<Users>,
    CaptureOptions {
  /** The schema of a row, in which times and `numeric` columns are text. It does not limit the captured `columns`. */
  readonly value: Schema<V>;
}

/** The options of `app.outbox`. */
export interface OutboxDeclaration<Topic = string, Queue = string> {
  /** The topics that it may write. */
  readonly topics?: readonly Topic[];
  /** The queues that it may add jobs to. */
  readonly queues?: readonly Queue[];
  /** Its table in the database. Defaults to `odradek.NAME_outbox`. */
  readonly table?: string;
}

/** The options of `app.view`. */
export interface ViewDeclaration<Users = EndUsers>
  extends StoredOptions<Users>,
    Pick<StreamsOptions, 'consistent' | 'codeVersion' | 'acceptChanges' | 'standbyReplicas' | 'storage'> {
  /** The handling of a record that its schema rejects, or that makes a function throw. Default `stop`. */
  readonly onError?: 'stop' | 'skip';
  /**
   * The view is computed again when this text changes. It defaults to a digest of the query and of the
   * variables and functions that it uses, which `odradek apply` prints. A comment changes that digest, so state it in production.
   */
  readonly revision?: string;
}

/** The keys of a sink that a declaration derives. */
export type DerivedSinkKey = 'kind' | 'edition' | 'topics' | 'group' | 'deadLetterTopic';

/** The keys of each kind of sink that a declaration can set. */
export type SinkKeys = { [Config in SinkConfig as Config['kind']]: Omit<Config, DerivedSinkKey> };

/** The stores of a sink, with the keys of their config files. */
export interface SinkStores {
  /** A PostgreSQL table, by default in the application's database. */
  readonly postgres?: Partial<SinkKeys['postgres']>;
  /** An OpenSearch index. */
  readonly opensearch?: SinkKeys['opensearch'];
  /** An Elasticsearch index. */
  readonly elasticsearch?: SinkKeys['elasticsearch'];
  /** Files in Amazon S3 or a compatible store. */
  readonly s3?: SinkKeys['s3'];
  /** Files in Google Cloud Storage. */
  readonly gcs?: SinkKeys['gcs'];
  /** Files in HDFS. */
  readonly hdfs?: SinkKeys['hdfs'];
}

/** Requires one of the stores. */
export type SomeStore = { [Kind in keyof SinkStores]-?: Required<Pick<SinkStores, Kind>> }[keyof SinkStores];

/** The options of `app.sink`. It requires exactly one store. */
export interface SinkDeclaration<From = string, Topic = string> extends SinkStores {
  /** The topic, table or view to copy. */
  readonly from: From;
  /** A declared topic for the records that the store rejects. Without one, such a record stops the sink. */
  readonly deadLetterTopic?: Topic;
}

/** The options of `app.worker`. The settings of the whole queue belong to `app.queue`. */
export type WorkerDeclaration = Omit<WorkerOptions, keyof QueueSettings> & {
  /**
   * Called after each failed attempt, like the event `failed` of a worker. `willRetry` is false if the job has become a
   * dead letter or was cancelled. The job's value may not match the schema. An error of this function is only logged.
   */
  readonly onFailed?: (failure: WorkerEvents['failed']) => unknown;
};
