import { counter, gauge } from '../../core/platform/metrics/declare.ts';

export const JOB_METRICS = {
  tracked: gauge('odradek_tracked_jobs', {
    labels: ['topic', 'state'],
    help: 'Jobs in the status topics that this node leads: unfinished, finished, or unsent (stored, but not yet in their queue)',
    worry: 'unsent jobs remain for more than a few seconds',
  }),
  memory: gauge('odradek_tracked_jobs_memory_bytes', {
    help: 'The estimated memory of the tracked jobs on this node: running jobs and caches',
    worry: 'it nears `limits.trackedJobsBytesMax`',
  }),
  usage: gauge('odradek_tracked_jobs_memory_usage_ratio', {
    labels: ['topic'],
    help: 'The fraction of `limits.trackedJobsBytesMax` that the jobs of each status topic on this node use, without caches',
    worry: 'the sum on a node exceeds 0.8',
  }),
  rejecting: gauge('odradek_tracked_jobs_rejecting', {
    labels: ['topic'],
    help: '1 while the owner of a status topic rejects new jobs, for lack of memory or disk space',
    worry: 'it is 1',
  }),
  storeBytes: gauge('odradek_job_store_bytes', {
    labels: ['topic'],
    help: 'The size on disk of the job store of each status topic of which this node has a replica',
  }),
  storeLag: gauge('odradek_job_store_lag_records', {
    labels: ['topic'],
    help: 'The committed records that this node would have to read before it could own the jobs of a status topic',
    worry: 'it stays above 50,000',
  }),
  storeEvents: counter('odradek_job_store_events_total', {
    labels: ['event'],
    help: 'Events of job stores: checkpoint, checkpoint_failed (retried), rebuild (the files were corrupt or stale, so the whole log is read), or batch_skipped (a producer wrote a batch with over a million records or headers)',
    worry: 'checkpoint_failed, rebuild or batch_skipped grows',
  }),
  events: counter('odradek_tracked_job_events_total', {
    labels: ['event'],
    help: 'Unusual events of tracked jobs: rejected (an invalid command, or a lack of memory or disk space), duplicate (a job from an outbox or a transaction was ignored, because its jobId is in use), write_failed (retried), unreported (a job finished without a report from its worker), lease_lost (its worker is gone or silent), outcome_rejected (the worker no longer had the lease), or removed (its record vanished from the queue, so it was cancelled)',
    worry: 'rejected or removed grows',
  }),
} as const;
