import type { ClientEvents, Producer } from '../../client/node.ts';
import { note } from '../output.ts';
import type { ProduceSummary } from './produce-lines.ts';

const INTERVAL_MS = 200;
const CLEAR_LINE = '\r\x1b[K';

/** Shows a progress line on standard error if it is a terminal. Returns a function that removes the line. */
export function showProgress(summary: () => ProduceSummary): () => void {
  if (!process.stderr.isTTY) return () => {};
  const timer = setInterval(() => {
    const { records, bytes, recordsPerSecond } = summary();
    const mebibytes = (bytes / 1024 / 1024).toFixed(1);
    process.stderr.write(`${CLEAR_LINE}${records} records, ${mebibytes} MiB, ${recordsPerSecond} records/s`);
  }, INTERVAL_MS);
  return () => {
    clearInterval(timer);
    process.stderr.write(CLEAR_LINE);
  };
}

/**
 * Prints a notice with the cause on standard error when the producer has been retrying records for several
 * seconds. Simultaneous reports from different partitions are combined into one line.
 */
export function showWaits(producer: Pick<Producer, 'on'>): void {
  let waits: ClientEvents['waiting'][] = [];
  producer.on('waiting', (wait) => {
    waits.push(wait);
    if (waits.length === 1) setImmediate(report);
  });
  const report = () => {
    const records = waits.reduce((sum, wait) => sum + wait.records, 0);
    const seconds = Math.round(Math.max(...waits.map(({ waitedMs }) => waitedMs)) / 1000);
    const reason = waits[0]?.error.message;
    waits = [];
    const line = `${records} records have waited for ${seconds} s and are still being retried: ${reason}`;
    if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
    note(line);
  };
}
