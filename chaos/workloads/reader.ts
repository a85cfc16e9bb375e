import { Reading } from './reading.ts';
import { together, type WorkloadKind } from './workload.ts';

/** Reads the main topic from the beginning. `pauseMs` is the poll timeout. */
export const reader: WorkloadKind = {
  name: 'reader',
  pausesMs: [0, 500, 2000, 2000],
  start: (context) => together([new Reading(context, { name: 'r0' })]),
};
