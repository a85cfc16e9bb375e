/** The operations on a source that is not running. */

import { sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { EQUALS } from '../../postgres/names.ts';
import { stateOf } from '../../postgres/sql-states.ts';
import { SourceError } from '../errors.ts';
import type { Settings } from '../settings.ts';
import type { Position } from '../state.ts';
import { StateStore } from '../state-store.ts';
import { type SourceContext, Writer } from '../writer.ts';
import { readServer } from './catalog.ts';
import { type Connection, withDatabase } from './connection.ts';
import { guardRemoval, guardStatements } from './guard.ts';
import { readGuard } from './guard-check.ts';
import { lsnOf } from './pgoutput.ts';
import { checkServer, preflight, UNGUARDED } from './preflight.ts';
import { setUpPublication } from './publication.ts';
import { adoptRestoredTopics } from './restored-topics.ts';
import { createSlot, dropSlot, lossOf, lost, readSlot, type Slot, tryLock, verifySlot } from './slot.ts';
import { withSql } from './table-problems.ts';

/** PostgreSQL releases the lock of an instance a moment after that has disconnected. */
const LOCK_ATTEMPTS = 20;
const LOCK_RETRY_MS = 100;

export function check(settings: Settings): Promise<string[]> {
  return withDatabase(settings, async (database) => {
    await database.checkReplication();
    const server = await readServer(database, settings);
    const warnings = await preflight(database, server, settings, [], 'check');
    const slot = await readSlot(database, settings);
    const loss = slot?.isLost && lossOf(slot, settings);
    if (loss) throw lost(loss);
    if (slot && !server.publication) throw lost(`the publication ${settings.slot} was dropped`);
    // The SQL is too long for the log of every start.
    const guard = withSql('An administrator can create it with', ...guardStatements(settings));
    return warnings.map((warning) =>
      warning === UNGUARDED && !server.isSuperuser ? `${warning} ${guard}` : warning,
    );
  });
}

export function remove(settings: Settings): Promise<void> {
  return exclusively(settings, async (database) => {
    if (await readSlot(database, settings)) await dropSlot(database, settings);
    const { publication } = await readServer(database, settings);
    const { exists: hasGuard } = await readGuard(database, settings);
    const drop = `DROP PUBLICATION IF EXISTS ${settings.slot}`;
    const statements = [...(hasGuard ? guardRemoval(settings) : []), drop];
    const notOwned = (rest: readonly string[]): SourceError =>
      new SourceError(
        'DATABASE_NOT_READY',
        `the slot is removed, but only the owner of the publication${hasGuard ? ' and its guard' : ''} can run: ${rest.join('; ')};`,
        { advice: 'Run that as the owner. The source no longer retains WAL.' },
      );
    if (publication?.isOwned === false) throw notOwned(statements);
    await database.rows(drop);
    if (hasGuard)
      await database
        .rows(guardRemoval(settings).join(';'))
        .catch((error: unknown) =>
          Promise.reject(stateOf(error) === '42501' ? notOwned(guardRemoval(settings)) : error),
        );
  });
}

/** Keeps a slot that is still usable, because it may hold outbox messages. */
export function resync(context: SourceContext): Promise<void> {
  const { settings } = context;
  return exclusively(settings, async (database) => {
    const writer = new Writer(context);
    try {
      await writer.fence();
      const store =
        (await StateStore.read(context).catch((error: unknown) =>
          error instanceof SourceError ? undefined : Promise.reject(error),
        )) ?? new StateStore();
      const slot = await readSlot(database, settings);
      const isUsable = slot !== undefined && !slot.isLost && (await isDecodable(database, settings));
      if (slot && !isUsable) await dropSlot(database, settings);
      const stored = store.position;
      store.position =
        isUsable && stored && (await isIntact(database, slot, stored))
          ? { ...stored, last: undefined, retention: undefined }
          : undefined;
      store.outdateAll('the source was resynchronized');
      store.update({ publication: undefined, ...(store.tables.length === 0 && { isResynced: true }) });
      await writer.commitWith(store.takeChanges());
      // Without a slot, the messages until the next start would be lost too.
      if (!isUsable && settings.outbox && !settings.outbox.table)
        await keepMessages(store.withStoredDefaults(context), database);
    } finally {
      await writer.close();
    }
  });
}

/** Accepts the restored position, from which the next start reads the slot again. */
export function replay(context: SourceContext): Promise<void> {
  const { settings } = context;
  return exclusively(settings, async (database) => {
    const writer = new Writer(context);
    try {
      await writer.fence();
      const store = await StateStore.read(context);
      if (!store?.position?.retention)
        throw lost(`${settings.stateTopic} has no position that was stored with walRetentionMs`);
      verifySlot(await readSlot(database, settings), store.position, settings);
      await adoptRestoredTopics(context, store, store.position.retention);
      await writer.commitWith(store.takeChanges());
    } finally {
      await writer.close();
    }
  });
}

async function keepMessages(context: SourceContext, database: Connection): Promise<void> {
  const server = await readServer(database, context.settings);
  checkServer(server, context.settings);
  await setUpPublication(context, database, server);
  await createSlot(database, context.settings, server.version);
}

/** The slot may lag behind an intact position, so discarding that would repeat outbox messages. */
async function isIntact(database: Connection, { confirmed }: Slot, stored: Position): Promise<boolean> {
  const isSame = await database.text(
    `SELECT system_identifier || '/' || current_database() = $1 AND pg_current_wal_lsn() >= $2
      AND ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int = $3 FROM pg_control_system()`,
    [stored.database, stored.lsn, stored.timeline],
  );
  return isSame === 't' && confirmed !== null && lsnOf(confirmed) <= lsnOf(stored.lsn);
}

/** False if the publication was dropped, even if it has been created again. */
async function isDecodable(database: Connection, settings: Settings): Promise<boolean> {
  if (!(await readServer(database, settings)).publication) return false;
  const peek =
    "SELECT count(*) FROM pg_logical_slot_peek_binary_changes($1, NULL, 100000, 'proto_version', '1', 'publication_names', $2)";
  return database.rows(peek, [settings.slot, settings.slot]).then(
    () => true,
    (error: unknown) => (stateOf(error) === '42704' ? false : Promise.reject(error)),
  );
}

function exclusively(settings: Settings, work: (database: Connection) => Promise<void>): Promise<void> {
  return withDatabase(settings, async (database) => {
    for (let attempt = 1; !(await tryLock(database, settings)); attempt++) {
      if (attempt === LOCK_ATTEMPTS) throw await running(database, settings);
      await sleep(nodeTimers, LOCK_RETRY_MS);
    }
    await work(database);
    await database.rows('SELECT pg_advisory_unlock_all()');
  });
}

/** PostgreSQL goes on creating a slot, and keeps the lock, even if the instance has exited. */
async function running(database: Connection, settings: Settings): Promise<SourceError> {
  const { name, slot } = settings;
  if ((await readSlot(database, settings))?.confirmed !== null)
    return new SourceError('SOURCE_RUNNING', `the source ${name} is running`);
  return new SourceError(
    'SOURCE_RUNNING',
    `PostgreSQL is still creating the slot ${slot}, which waits for open write transactions`,
    {
      advice: `Stop all instances of the source. Then wait, or run: SELECT pg_catalog.pg_terminate_backend(active_pid) FROM pg_catalog.pg_replication_slots WHERE slot_name ${EQUALS} '${slot}';`,
    },
  );
}
