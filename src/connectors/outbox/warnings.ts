/** Explains why a message may not be delivered, and limits how often the process says so. */

import { browserClock } from '../../core/platform/browser.ts';
import { consoleLogger } from '../../core/platform/logging/console-logger.ts';
import type { WalState } from './readers.ts';

const WARNING_INTERVAL_MS = 60_000;
const KEYS_MAX = 1_000;

/** Lets one event per key and interval pass. */
export class Throttle {
  readonly #intervalMs: number;
  readonly #entries = new Map<string, { readonly dueMs: number; skipped: number }>();

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Returns the number of events since the last one that passed, or 0 if this one must be skipped. */
  pass(key: string): number {
    const nowMs = browserClock.monotonicMs();
    const isKept = this.#entries.has(key) || this.#entries.size < KEYS_MAX;
    const entry = this.#entries.get(isKept ? key : '');
    if (entry && nowMs < entry.dueMs) {
      entry.skipped++;
      return 0;
    }
    this.#entries.set(isKept ? key : '', { dueMs: nowMs + this.#intervalMs, skipped: 0 });
    return (entry?.skipped ?? 0) + 1;
  }
}

const warnings = new Throttle(WARNING_INTERVAL_MS);

export function warn(database: string, message: string): void {
  const count = warnings.pass(`${database} ${message}`);
  if (count > 0) consoleLogger.warn({ ...(database && { database }), count }, `outbox: ${message}`);
}

const CAUSES: Record<Exclude<WalState, 'read'>, readonly [cause: string, remedy: string]> = {
  creating: ['the replication slot is still being created', 'End the write transactions that it waits for'],
  lost: [
    'PostgreSQL has invalidated the replication slot',
    'Start the source, after --resync if it has onSlotLost: stop',
  ],
  skipped: [
    'each source of this database has no outbox, or another outbox.prefix',
    'Configure a source with this prefix and restart it',
  ],
  noSlot: ['this database has no replication slot', 'Start a source with an outbox'],
  walLevel: ['wal_level is not logical', 'Set wal_level = logical and start a source'],
};

/** `tables` are the outbox tables among which the call could not choose. */
export function unreadProblem(
  state: Exclude<WalState, 'read'>,
  prefix: string,
  tables: readonly string[] = [],
): string {
  const [cause, remedy] = CAUSES[state];
  const choice = tables.length > 0 ? ` (${tables.slice(0, 5).join(', ')})` : '';
  return `no source reads the prefix ${prefix} from the write-ahead log, because ${cause}. ${remedy}, or set table to an outbox table${choice}`;
}

export const NO_REPORT =
  "the query function does not return the statement's rows, so the message is lost unnoticed if no source reads the write-ahead log. Return the result of the driver";
