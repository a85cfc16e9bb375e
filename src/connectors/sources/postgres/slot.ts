/** Creates the replication slot, and verifies that it continues exactly where the stored position ends. */

import { SourceError } from '../errors.ts';
import type { Settings } from '../settings.ts';
import type { Position } from '../state.ts';
import type { Connection } from './connection.ts';
import { lsnOf } from './pgoutput.ts';

const FAILOVER_VERSION = 170_000;

export interface Slot {
  /** Null while the slot is being created. */
  readonly confirmed: string | null;
  readonly isLost: boolean;
  readonly retainedBytes: number | null;
  readonly lagBytes: number | null;
}

/** @throws SourceError `INVALID_CONFIG` if the name belongs to another slot */
export async function readSlot(database: Connection, { slot: name }: Settings): Promise<Slot | undefined> {
  const [slot] = await database.objects<Slot & { readonly isOurs: boolean | null }>(
    `SELECT confirmed_flush_lsn AS confirmed, database = current_database() AND plugin = 'pgoutput' AS "isOurs",
      (wal_status = 'lost' OR to_json(s) ->> 'invalidation_reason' IS NOT NULL) IS TRUE AS "isLost",
      pg_current_wal_lsn() - restart_lsn AS "retainedBytes", pg_current_wal_lsn() - confirmed_flush_lsn AS "lagBytes"
    FROM pg_replication_slots s WHERE slot_name = $1`,
    [name],
  );
  if (slot && !slot.isOurs)
    throw new SourceError('INVALID_CONFIG', `name: the slot ${name} belongs to another database or plugin`, {
      advice:
        'The databases of a server share the names of slots. Give this source or application another name, or drop that slot if nothing uses it.',
    });
  return slot;
}

/** Elects the active instance. The lock only avoids contention: the producer epoch is what fences a zombie. */
export async function tryLock(connection: Connection, { slot }: Settings): Promise<boolean> {
  return (await connection.text(`SELECT pg_try_advisory_lock(hashtextextended('${slot}', 0))`)) === 't';
}

/** Returns the slot's first position. This waits for all open write transactions, so it has no timeout. */
export async function createSlot(
  { client }: Connection,
  { slot }: Settings,
  version: number,
): Promise<string> {
  // The function waits for each of them through a lock.
  await client.query('SET lock_timeout = 0');
  const failover = version >= FAILOVER_VERSION ? ', false, false, true' : '';
  const created = await client.query(
    `SELECT lsn FROM pg_create_logical_replication_slot('${slot}', 'pgoutput'${failover})`,
  );
  return created.rows[0].lsn;
}

/** Returns the processes that the creation of the slot waits for at present. 0 stands for a prepared transaction. */
export async function blockersOf(database: Connection, { slot }: Settings): Promise<number[]> {
  const rows = await database.rows(
    'SELECT unnest(pg_blocking_pids(active_pid)) FROM pg_replication_slots WHERE slot_name = $1',
    [slot],
  );
  return rows.map(([pid]) => Number(pid));
}

export const dropSlot = (database: Connection, { slot }: Settings): Promise<unknown> =>
  database.rows('SELECT pg_drop_replication_slot($1)', [slot]);

/** Returns the end of the server's WAL. */
export async function identify(replication: Connection): Promise<Position> {
  const [[system, timeline, lsn, database] = []] = await replication.rows('IDENTIFY_SYSTEM');
  return { database: `${system}/${database}`, timeline: Number(timeline), lsn: String(lsn) };
}

/** @throws SourceError `POSITION_LOST` unless the stored position is part of this server's history */
export async function verifyHistory(
  replication: Connection,
  server: Position,
  stored: Position,
): Promise<void> {
  if (server.database !== stored.database)
    throw lost(
      `the stored position belongs to the database ${stored.database}, but url leads to ${server.database}`,
    );
  let end = server.timeline === stored.timeline ? server.lsn : undefined;
  if (server.timeline > stored.timeline) {
    const [[, history] = []] = await replication.rows(`TIMELINE_HISTORY ${server.timeline}`);
    end = new RegExp(`^${stored.timeline}\\t(\\S+)`, 'm').exec(history ?? '')?.[1];
  }
  const needed = stored.partial ? lsnOf(stored.partial.commitLsn) + 1n : lsnOf(stored.lsn);
  if (end === undefined || lsnOf(end) < needed)
    throw lost(
      `the database was restored or failed over to a point before the stored position ${stored.lsn}, or url leads to a copy of it`,
    );
}

/** @throws SourceError `POSITION_LOST` if changes may be missing, which PostgreSQL would skip without an error */
export function verifySlot(slot: Slot | undefined, stored: Position, settings: Settings): void {
  const loss = lossOf(slot, settings);
  if (loss) throw lost(loss);
  if (slot?.confirmed && lsnOf(slot.confirmed) > lsnOf(stored.lsn))
    throw lost(
      `the replication slot ${settings.slot} is at ${slot.confirmed}, ahead of the stored position ${stored.lsn}: it was advanced or recreated, or the cluster was restored`,
    );
}

/** Returns why a slot cannot be read any more. */
export function lossOf(slot: Slot | undefined, { slot: name }: Settings): string | undefined {
  if (slot?.isLost) return `PostgreSQL invalidated the replication slot ${name}; see max_slot_wal_keep_size`;
  return slot?.confirmed ? undefined : `the replication slot ${name} was dropped, or lost in a failover`;
}

export const lost = (message: string): SourceError => new SourceError('POSITION_LOST', message);
