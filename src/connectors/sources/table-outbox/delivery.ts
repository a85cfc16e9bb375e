/** Moves the rows of the outbox table to the cluster, for as long as one session lasts. */

import { string } from '../../../core/client/serde.ts';
import type { Logger } from '../../../core/platform/ports.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import type { OutboxRelay } from '../outbox-relay.ts';
import type { Settings } from '../settings.ts';
import type { SourceContext, Writer } from '../writer.ts';
import { BATCH_ROWS_MAX, type Batch, type Cursor, type OutboxRows } from './rows.ts';
import {
  isDelivered,
  OUTBOX_KEY,
  type OutboxState,
  parseOutboxState,
  withBatch,
  withoutRowsFrom,
} from './state.ts';

/** The table is polled, because NOTIFY would make all commits of the application take one lock. */
const POLL_MS_MIN = 5;
const POLL_MS_MAX = 100;
/** While the relay looks for a message that the cluster rejects, each attempt repeats one batch. */
const ISOLATING_ROWS_MAX = 20;
const CLEANUP_MS = 1_000;
/** How often all undelivered rows are considered, including those that were copied in with their `xid`. */
const FULL_SCAN_MS = 10_000;

export type TableOutboxSettings = NonNullable<Settings['outbox']> & { readonly table: string };

export interface Session {
  readonly outbox: TableOutboxSettings;
  readonly rows: OutboxRows;
  readonly writer: Writer;
  readonly relay: OutboxRelay;
  readonly signal: AbortSignal;
  readonly logger: Logger;
  /** Is called before each batch. */
  report(): Promise<void>;
}

export async function readState({ client, settings }: SourceContext): Promise<OutboxState | undefined> {
  const record = await client.get(settings.stateTopic, OUTBOX_KEY, { value: string });
  return record && parseOutboxState(record.value, settings.stateTopic);
}

/** Returns the stored state, after removing the mark of every row that the cluster does not have. */
export async function recover(
  context: SourceContext,
  { outbox, rows, writer }: Session,
): Promise<OutboxState> {
  const { logger } = context;
  const { table, redeliverAfter, retentionMs } = outbox;
  const stored = await readState(context);
  let state = stored ?? { version: 1, micros: (await rows.lastMarkMicros()) ?? 0, delivered: [] };
  if (!stored && state.micros > 0)
    logger.warn(
      { table },
      'The cluster has no state for the outbox table, so rows with a delivered_at count as delivered. To repeat them, set outbox.redeliverAfter',
    );
  if (redeliverAfter !== undefined && redeliverAfter !== state.redeliveredAfter) {
    const first = await rows.firstAfter(Date.parse(redeliverAfter) * 1000);
    if (first) state = withoutRowsFrom(state, first.id, first.markedMicros);
    state = { ...state, redeliveredAfter: redeliverAfter };
  }
  if (state !== stored) await writer.commitWith([[OUTBOX_KEY, JSON.stringify(state)]]);
  let count = 0;
  for await (const marked of rows.markedAfter(state.micros)) {
    const missing = marked.filter((row) => !isDelivered(state, row));
    if (missing.length > 0) await rows.unmark(missing);
    count += missing.length;
  }
  if (count > 0) {
    const mayBeIncomplete = state.micros / 1000 < nodeClock.wallMs() - retentionMs;
    logger.warn(
      { table, rows: count, after: new Date(state.micros / 1000).toISOString(), mayBeIncomplete },
      'Delivering outbox rows again, because the cluster has an older state or outbox.redeliverAfter is new',
    );
  }
  return state;
}

export async function deliver(session: Session, recovered: OutboxState): Promise<never> {
  const { outbox, rows, relay, signal } = session;
  let state = recovered;
  let since: Cursor | undefined;
  let [fullScanMs, cleanupMs] = [0, 0];
  for (let waitMs = 0; ;) {
    signal.throwIfAborted();
    await session.report();
    const nowMs = nodeClock.monotonicMs();
    if (nowMs >= fullScanMs) [since, fullScanMs] = [undefined, nowMs + FULL_SCAN_MS];
    const batch = await rows.read(relay.isIsolating ? ISOLATING_ROWS_MAX : BATCH_ROWS_MAX, since);
    if (batch.rows.length > 0) state = await deliverBatch(session, state, batch);
    since = { view: batch.view, upTo: batch.upTo };
    if (nowMs >= cleanupMs && !(await rows.deleteExpired(outbox.retentionMs))) cleanupMs = nowMs + CLEANUP_MS;
    const isBusy = batch.rows.length > 0 || nowMs >= cleanupMs;
    waitMs = isBusy ? 0 : Math.min(POLL_MS_MAX, waitMs + POLL_MS_MIN);
    if (waitMs > 0) await sleep(nodeTimers, waitMs, signal);
  }
}

async function deliverBatch(
  { outbox, rows, writer, relay, logger }: Session,
  before: OutboxState,
  batch: Batch,
): Promise<OutboxState> {
  // The other rows only lack their mark, after a crash of the source or a failover of the database.
  const fresh = batch.rows.filter((row) => !isDelivered(before, row));
  if (fresh.length < batch.rows.length)
    logger.info(
      { table: outbox.table, rows: batch.rows.length - fresh.length },
      'Outbox rows without a delivered_at are already in the cluster, so they are not delivered again',
    );
  const last = fresh.at(-1);
  const state = last ? withBatch(before, batch.rows, batch.view) : before;
  if (last) {
    await rows.flush(last);
    for (const { id, xid, content } of fresh) {
      // A failover can reuse the id alone.
      await relay.deliver(writer, `${outbox.table}/${id}/${xid}`, content);
      if (writer.isFull) await writer.flush();
    }
    await writer.commitWith([[OUTBOX_KEY, JSON.stringify(state)]]);
    relay.onCommit();
  }
  await rows.mark(batch.rows, state.micros);
  return state;
}
