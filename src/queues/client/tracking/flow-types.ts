/** The public types of flows. */

import type { JobOptions, QueueAddOptions } from '../adding/add-types.ts';
import type { UncheckedPriority } from '../unchecked-types.ts';

/** The options of a parent in a flow. They require feature level 18. */
export interface FlowOptions {
  /**
   * What happens if a child fails or is cancelled. With `fail`, this job fails and its other children still run. With
   * `cancel`, they are cancelled too. With `ignore`, this job runs once all children have finished. Default `fail`.
   */
  readonly onChildFailure?: 'fail' | 'cancel' | 'ignore' | undefined;
  /** The time from the end of the last child until this job enters its queue. `delayMs` counts from the call instead. */
  readonly delayAfterChildrenMs?: number | undefined;
  /** Keeps this job waiting for more children, until `addChildren` is called without `open`. Default false. */
  readonly open?: boolean | undefined;
}

/** A job of a flow below its root. */
export interface FlowChild<Priority = UncheckedPriority>
  extends Pick<
      JobOptions<Priority>,
      'key' | 'priority' | 'headers' | 'delayMs' | 'at' | 'attempts' | 'backoff'
    >,
    FlowOptions {
  /** The job's data. It is serialized by the serde of its queue. */
  readonly value: unknown;
  /** The job's id in the queue of the root. If an unfinished job has it, the call fails. By default it is generated. */
  readonly jobId?: string | undefined;
  /** The queue that runs the job: a queue object, or the name of a queue with JSON values. Default: that of its parent. */
  readonly queue?: string | { readonly name: string } | undefined;
  /** A label for the job's status and for error messages. */
  readonly name?: string | undefined;
  /**
   * True gives this job's key to its descendants that have none, so that the limits and the order of that key apply to
   * them too. By default they have no key, with a warning that false ends.
   */
  readonly inheritKey?: boolean | undefined;
  /** The jobs that must complete before this one enters its queue. */
  readonly children?: readonly FlowChild<Priority>[] | undefined;
}

/** The root of a flow, for `queue.addFlow`. */
export interface Flow<V, Priority = UncheckedPriority>
  extends Omit<FlowChild<Priority>, 'queue' | 'jobId'>,
    Pick<JobOptions, 'jobId' | 'replace'> {
  /** The job's data. */
  readonly value: V;
}

/** The options of `queue.addChildren`. */
export interface AddChildrenOptions
  extends Pick<QueueAddOptions, 'signal' | 'timeoutMs'>,
    Pick<FlowOptions, 'open'> {}

/** The ids of a job of a flow and of its descendants. */
export interface FlowIds {
  /** The id to pass to `getJob` or `cancel` of the queue to which the flow was added. */
  readonly id: string;
  /** The children, in the order in which they were passed. */
  readonly children: readonly FlowIds[];
}

/** The result of `queue.addFlow`. */
export interface AddedFlow extends FlowIds {
  /** True if nothing was added, because an unfinished job has the `jobId`. `children` is then empty. */
  readonly duplicate: boolean;
}
