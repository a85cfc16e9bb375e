import type { Anomaly, History } from './history.ts';
import type { Versions } from './versions.ts';

/** The last record that a reader saw in a partition. After a seek, the record before the new position. */
interface Last {
  readonly offset: number;
  readonly index: number;
  readonly position: number;
}

/**
 * Checks that a reader's successive records are adjacent in the version order, unless it was repositioned
 * (Jepsen's poll skips and non-monotonic polls). A reader may skip records below the log start offset. A
 * final reader must begin at the start of the log.
 */
export function readerAnomalies(history: History, { orders, starts }: Versions): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const last = new Map<string, Last>();
  let position = -1;
  for (const operation of history) {
    position += 1;
    if (operation.type === 'reposition') {
      const { reader, partitions, offset } = operation;
      for (const partition of partitions) {
        const key = `${reader} ${partition}`;
        const index = (orders.get(partition)?.rankOf(offset ?? 0) ?? 0) - 1;
        if (offset === undefined) last.delete(key);
        else last.set(key, { offset: offset - 1, index, position });
      }
    }
    if (operation.type !== 'poll') continue;
    const { reader, isFinal = false } = operation;
    for (const { partition, offset, value } of operation.records) {
      const key = `${reader} ${partition}`;
      const order = orders.get(partition);
      const index = order?.rankOf(offset) ?? 0;
      const before = last.get(key) ?? (isFinal ? { offset: -1, index: -1, position } : undefined);
      last.set(key, { offset, index, position });
      if (before === undefined || index === before.index + 1) continue;
      const isSkip = index > before.index;
      if (isSkip && (order?.offsets[index - 1] ?? 0) < starts.mostAt(partition, position)) continue;
      const where = before.position === position ? 'within one poll' : 'from one poll to the next';
      const message = `${reader}, ${partition}: ${before.offset} then ${offset} (${value}), ${where}`;
      anomalies.push({ rule: isSkip ? 'poll skip' : 'non-monotonic poll', message });
    }
  }
  return anomalies;
}
