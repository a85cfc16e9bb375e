import type { Anomaly, History } from './history.ts';
import { forEachSighting, type Versions } from './versions.ts';

/** Finds offsets with two values, and values at two offsets. */
export function conflictingOffsets(history: History, { orders, sightings }: Versions): Anomaly[] {
  const anomalies: Anomaly[] = [];
  /** For each resent value, one slot per resend. A slot holds the offset of a copy once that has been seen. */
  const resent = new Map<string, (number | undefined)[]>();
  for (const operation of history)
    if (operation.type === 'resend')
      resent.set(operation.value, [...(resent.get(operation.value) ?? []), undefined]);
  forEachSighting(history, (partition, offset, value) => {
    const first = orders.get(partition)?.valueAt(offset);
    if (first !== value) {
      const message = `${partition} offset ${offset}: ${first} and ${value}`;
      anomalies.push({ rule: 'inconsistent offsets', message });
    }
    const position = sightings.get(value);
    if (position && (position.offset !== offset || position.partition !== partition)) {
      const copies = position.partition === partition ? (resent.get(value) ?? []) : [];
      if (copies.includes(offset)) return;
      if (copies.includes(undefined)) {
        copies[copies.indexOf(undefined)] = offset;
        return;
      }
      const message = `${value} at ${position.partition} offset ${position.offset} and at ${partition} offset ${offset}`;
      anomalies.push({ rule: 'duplicate', message });
    }
  });
  return anomalies;
}

/** Checks that acknowledged sends are read and that failed sends are not. */
export function sendAnomalies(history: History, versions: Versions): Anomaly[] {
  const { sightings, polledUpTo, hasFinalReaders, starts } = versions;
  const anomalies: Anomaly[] = [];
  for (const operation of history) {
    if (operation.type !== 'send' || operation.outcome === 'unknown') continue;
    const { partition, value, outcome, offset = 0 } = operation;
    const sighting = sightings.get(value);
    if (outcome === 'failed') {
      // Jepsen's G1a, an aborted read.
      if (sighting) {
        const message = `${value} at ${sighting.partition} offset ${sighting.offset}`;
        anomalies.push({ rule: 'failed write seen', message });
      }
      continue;
    }
    if (offset < starts.last(partition)) continue;
    const message = `${value} at ${partition} offset ${offset}`;
    const isBelowWhatWasRead = offset < (polledUpTo.get(partition) ?? -1);
    if (isBelowWhatWasRead && sighting?.isPolled !== true) anomalies.push({ rule: 'lost write', message });
    // The final readers must find every acknowledged record.
    if (hasFinalReaders && sighting?.isFinal !== true) anomalies.push({ rule: 'unseen', message });
  }
  return anomalies;
}

/** Checks that the offsets of one producer's sends to a partition increase in send order. */
export function nonMonotonicSends(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const byProcess = new Map<string, { sequence: number; offset: number; value: string }[]>();
  for (const operation of history) {
    if (operation.type !== 'send' || operation.outcome !== 'ok') continue;
    const { process, partition, sequence, offset, value } = operation;
    if (offset === undefined) continue;
    const key = `${process} ${partition}`;
    const sends = byProcess.get(key) ?? [];
    if (sends.length === 0) byProcess.set(key, sends);
    sends.push({ sequence, offset, value });
  }
  for (const [key, sends] of byProcess) {
    let before: (typeof sends)[number] | undefined;
    for (const send of sends.sort((a, b) => a.sequence - b.sequence)) {
      if (before && send.offset <= before.offset) {
        const message = `${key}: ${before.value} (offset ${before.offset}), then ${send.value} (${send.offset})`;
        anomalies.push({ rule: 'non-monotonic send', message });
      }
      before = send;
    }
  }
  return anomalies;
}
