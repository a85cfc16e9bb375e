/** The rules for what may be deleted. They use the true time and the right config, never those of a node. */

import type { Anomaly, History, LogStart } from './history.ts';

/** Returns true if a request, or retention by age or size, allows a log to start at this offset. */
export function isJustified({ offset, grounds }: Pick<LogStart, 'offset' | 'grounds'>): boolean {
  const { deletableEnd, age, size } = grounds;
  return (
    offset <= deletableEnd ||
    (age !== undefined && age.ms >= age.retentionMs) ||
    (size !== undefined && size.bytes >= size.retentionBytes)
  );
}

/** Finds records and other data that were deleted although the settings still retain them. */
export function earlyDeletions(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  for (const operation of history) {
    if (operation.type === 'logStart' && !isJustified(operation)) {
      const { partition, offset, grounds } = operation;
      const message = `${partition} begins at ${offset}: ${JSON.stringify(grounds)}`;
      anomalies.push({ rule: 'deleted too early', message });
    }
    if (operation.type === 'missing' && operation.ageMs < operation.retentionMs) {
      const { what, name, ageMs, retentionMs } = operation;
      const message = `the ${what} ${name} is missing after ${Math.round(ageMs)} of ${retentionMs} ms`;
      anomalies.push({ rule: 'deleted too early', message });
    }
  }
  return anomalies;
}
