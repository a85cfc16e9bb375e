import type { Metric } from '../../platform/ports.ts';

export const JOB_METRICS = {
  tracked: {
    name: 'odradek_tracked_jobs',
    type: 'gauge',
    labels: ['topic', 'state'],
    help: 'Jobs in the status topics that this node leads: unfinished, finished, or unsent (stored, but not yet in their queue)',
    worry: 'unsent jobs remain for more than a few seconds',
  },
  memory: {
    name: 'odradek_tracked_jobs_memory_bytes',
    type: 'gauge',
    help: 'The estimated memory of the tracked jobs on this node',
    worry: 'it nears `limits.trackedJobsBytesMax`',
  },
  usage: {
    name: 'odradek_tracked_jobs_memory_usage_ratio',
    type: 'gauge',
    labels: ['topic'],
    help: 'The fraction of `limits.trackedJobsBytesMax` that the jobs of each status topic on this node use',
    worry: 'the sum on a node exceeds 0.8',
  },
  events: {
    name: 'odradek_tracked_job_events_total',
    type: 'counter',
    labels: ['event'],
    help: 'Unusual events of tracked jobs: rejected (an invalid command, or the memory limit), write_failed (retried), evicted (a completed or cancelled job, or an event, was deleted early to free memory), unreported (a job finished without a report from its worker), lease_lost (its worker is gone or silent), outcome_rejected (the worker no longer had the lease), or removed (its record vanished from the queue, so it was cancelled)',
    worry: 'rejected, evicted or removed grows',
  },
} as const satisfies Record<string, Metric>;
