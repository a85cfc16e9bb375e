/** The public types of flows. */

import type { JobOptions } from './add-types.ts';

/** A job of a flow below its root. */
export interface FlowChild extends Pick<JobOptions, 'key' | 'priority' | 'headers' | 'delayMs' | 'at'> {
  /** The job's data. It is serialized by the serde of its queue. */
  readonly value: unknown;
  /** The queue that runs the job: a queue object, or the name of a queue with JSON values. Default: that of its parent. */
  readonly queue?: string | { readonly name: string } | undefined;
  /** A label for the job's status and for error messages. */
  readonly name?: string | undefined;
  /** The jobs that must complete before this one enters its queue. */
  readonly children?: readonly FlowChild[] | undefined;
}

/** The root of a flow, for `queue.addFlow`. */
export interface Flow<V> extends Omit<FlowChild, 'queue'>, Pick<JobOptions, 'jobId' | 'replace'> {
  /** The job's data. */
  readonly value: V;
}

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
