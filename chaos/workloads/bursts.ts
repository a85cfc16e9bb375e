import { Producing } from './producing.ts';
import { together, type WorkloadKind } from './workload.ts';

/** The mean pause between sends in a burst, and the mean number of sends per burst. */
const SEND_MS = 30;
const SENDS = 15;

/**
 * Idles for `pauseMs`, then produces faster than the cluster acknowledges, so that faults hit several batches
 * in flight. Sustaining that rate would find no more bugs and cost five times as much as the rest of the run.
 */
export const bursts: WorkloadKind = {
  name: 'bursts',
  pausesMs: [0, 4000, 4000, 12_000],
  start: (context) => {
    const { random, pauseMs } = context;
    const pause = () => random.exponential(random.chance(1 / SENDS) ? pauseMs : SEND_MS);
    return together([new Producing(context, { name: 'bursts-p', pause })]);
  },
};
