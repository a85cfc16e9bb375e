/** Brings the publication, the slot and the stored position in line at the start of a session. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { atMost } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { STATUS_INTERVAL_MS } from '../../runtime/status.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { Settings } from '../settings.ts';
import type { Position } from '../state.ts';
import { StateStore } from '../state-store.ts';
import type { SourceContext, Writer } from '../writer.ts';
import { readServer } from './catalog.ts';
import type { Connection } from './connection.ts';
import { lsnOf, lsnText } from './pgoutput.ts';
import { checkServer } from './preflight.ts';
import { setUpPublication } from './publication.ts';
import { retentionOf } from './restored-topics.ts';
import {
  blockersOf,
  createSlot,
  dropSlot,
  identify,
  lossOf,
  lost,
  readSlot,
  verifyHistory,
  verifySlot,
} from './slot.ts';
import type { StatusReport } from './status-report.ts';

/** From this version on, the stream skips changes while its publication does not exist, instead of failing. */
const SKIPPING_VERSION = 180_000;
/** A slot that waits for no transaction is complete before this. */
const FIRST_REPORT_MS = 500;

export interface Resumption {
  /** Has the defaults that the state remembers. */
  readonly context: SourceContext;
  readonly store: StateStore;
  readonly position: Position;
  /** The position of the slot. */
  readonly from: bigint;
}

/** The caller must have fenced its predecessors. @throws SourceError `POSITION_LOST` */
export async function resume(
  initial: SourceContext,
  writer: Writer,
  database: Connection,
  replication: Connection,
  status: StatusReport,
): Promise<Resumption> {
  const found = await StateStore.read(initial);
  const store = found ?? new StateStore();
  const context = store.withStoredDefaults(initial);
  const { settings, logger } = context;
  logKeptDefaults(context, initial.settings);
  const server = await readServer(database, settings);
  checkServer(server, settings);
  let slot = await readSlot(database, settings);
  const end = await identify(replication);
  if (slot && !found)
    throw lost(
      `the slot ${settings.slot} exists, but ${settings.stateTopic} has no position: it was deleted, or another cluster uses the slot`,
    );
  const stored = store.position;
  const goesOn = settings.onSlotLost === 'recreate';
  // Another database, or the former primary, is a mistake in the URL and not a loss.
  const isSuccessor = !stored || (end.database === stored.database && end.timeline >= stored.timeline);
  const loss = stored || slot?.isLost ? lossOf(slot, settings) : undefined;
  let gap: string | undefined;
  if (loss && goesOn && isSuccessor) {
    if (slot) await dropSlot(database, settings);
    [slot, store.position, gap] = [undefined, undefined, loss];
  } else if (stored) {
    await verifyHistory(replication, end, stored);
    verifySlot(slot, stored, settings);
  }
  const dropped = `the publication ${settings.slot} was dropped`;
  if (slot && !server.publication) throw lost(dropped);
  const { publication = server.publication?.oid } = store.index;
  if (slot && server.version >= SKIPPING_VERSION && publication !== server.publication?.oid) {
    gap = `${dropped} and created again`;
    if (!goesOn) throw lost(gap);
  }
  const retention = await retentionOf(context, store);
  if (gap) acceptGap(context, store, gap, stored?.last?.micros);
  // This claims the slot before it exists, in case the source crashes right after creating it.
  await writer.commitWith(store.takeChanges());
  // The publication must be older than the slot, which reads it as of each change.
  await setUpPublication(context, database, server);
  if (!slot)
    logger.info(
      { slot: settings.slot },
      'Creating the replication slot, which waits for open write transactions',
    );
  status.onSession(store.index.gap);
  const report = async (): Promise<void> => {
    status.onSlotWait(await blockersOf(database, settings));
    await writer.commitWith([status.take()]);
  };
  const lsn =
    store.position?.lsn ??
    slot?.confirmed ??
    (await reporting(createSlot(replication, settings, server.version), report));
  closeGap(context, store);
  const last = store.position?.last ?? { commitLsn: lsnText(lsnOf(lsn) - 1n) };
  const position = { ...store.position, ...end, lsn, last, retention };
  store.position = position;
  const oid = (await readServer(database, settings)).publication?.oid;
  if (oid !== store.index.publication) store.update({ publication: oid });
  return { context, store, position, from: lsnOf(slot?.confirmed ?? lsn) };
}

function logKeptDefaults({ settings, logger }: SourceContext, newest: Settings): void {
  const keys = (['onMigration', 'onRejectedRow', 'onSlotLost', 'guard'] as const).filter(
    (key) => settings[key] !== newest[key],
  );
  if (keys.length > 0)
    logger.info(
      Object.fromEntries(keys.map((key) => [key, settings[key]])),
      'The source keeps these defaults of a build before 1.0.0. Set a key in the config to change it',
    );
}

function acceptGap(
  { settings, logger, meter }: SourceContext,
  store: StateStore,
  reason: string,
  lastMicros: number | undefined,
): void {
  logger.error(
    { slot: settings.slot, reason },
    'Changes and outbox messages of the WAL may have been lost. The source goes on, and new snapshots repair the topics',
  );
  meter.counter(SOURCE_METRICS.gaps, settings.name).add();
  store.outdateAll(reason);
  const afterMs = lastMicros && Math.floor(lastMicros / 1000);
  store.update({ gap: { atMs: nodeClock.wallMs(), reason, afterMs } });
}

/** A gap ends only once the new slot is complete, which may be in a later session than the one that found it. */
function closeGap({ settings, logger }: SourceContext, store: StateStore): void {
  const { gap } = store.index;
  if (!gap || gap.untilMs !== undefined) return;
  const untilMs = nodeClock.wallMs();
  store.update({ gap: { ...gap, untilMs } });
  const [after, until] = [gap.afterMs, untilMs].map((ms) => ms && new Date(ms).toISOString());
  logger.warn({ slot: settings.slot, after, until }, 'The gap has ended, and later commits are captured');
}

/** Calls `report` regularly while `work` lasts. */
async function reporting<T>(work: Promise<T>, report: () => Promise<void>): Promise<T> {
  let isPending = true;
  const settled = Promise.allSettled([work]).then(() => {
    isPending = false;
  });
  await atMost(nodeTimers, FIRST_REPORT_MS, settled);
  while (isPending) {
    await report();
    await atMost(nodeTimers, STATUS_INTERVAL_MS / 2, settled);
  }
  return work;
}
