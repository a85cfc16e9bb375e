import { counter, gauge } from '../../core/platform/metrics/declare.ts';

/** The metrics of a mirror process. The target's controller reports the lag, also while no process runs. */
export const MIRROR_METRICS = {
  active: gauge('odradek_mirror_active', {
    labels: ['mirror'],
    help: '1 if this process held the lease at its last heartbeat, and 0 if it is a standby',
    worry: 'no process reports 1',
  }),
  fetchedBytes: counter('odradek_mirror_fetched_bytes_total', {
    labels: ['mirror'],
    help: 'Bytes that this process has fetched from the source',
    worry: 'it stops increasing while the lag grows',
  }),
  failedHeartbeats: counter('odradek_mirror_failed_heartbeats_total', {
    labels: ['mirror'],
    help: 'Heartbeats that did not reach the target, and were retried',
    worry: 'it keeps growing',
  }),
  failedCutSteps: counter('odradek_mirror_failed_cut_steps_total', {
    labels: ['mirror', 'step'],
    help: 'Failures of a `--standby` mirror to `take` a cut, to `store` it, to `report` it to the source, or to `trim` the copies to its start. All are retried',
    worry: 'it keeps growing: `odradek mirror status` shows the cause',
  }),
} as const;
