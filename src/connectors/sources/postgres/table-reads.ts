/**
 * Reads snapshots and missing rows on a connection of their own, while the stream continues. Each query is followed by
 * a watermark in the WAL, at which its rows are written. docs/internals/sources.md has the argument.
 */

import { nodeRandom } from '../../../core/platform/crypto/random.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { backoffMs, sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { WITH_CATALOG_PATH } from '../../postgres/names.ts';
import { reasonOf, stateOf } from '../../postgres/sql-states.ts';
import { endOffsets } from '../../runtime/topic-offsets.ts';
import type { SourceContext } from '../writer.ts';
import type { CapturedTable, Staleness } from './captured-table.ts';
import type { CapturedTables } from './captured-tables.ts';
import { readTypes, readVisibility, type Visibility } from './catalog.ts';
import { ChunkReader, FIRST_CHUNK_ROWS, relationOf } from './chunk-reader.ts';
import type { Connection } from './connection.ts';
import { excludedOf } from './encoders.ts';
import type { LogicalMessage } from './pgoutput.ts';
import { ReadWindow } from './read-window.ts';
import { isUnindexed, replicatedColumns, type Table } from './row-key.ts';
import { TableEncoder } from './table-encoder.ts';
import { readDefinition } from './tables.ts';

const WATERMARK_PREFIX = 'odradek:watermark';
/** Bounds the ids of streamed transactions that are remembered. */
const TRACKED_MAX = 100_000;
const VISIBILITY_ATTEMPTS = 10;
const VISIBILITY_RETRY_MS = 10;
const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 2_000;
const REPORT_MS = 5_000;
const LOCK_TIMEOUT_MS = 10;
const LOCK_NOT_AVAILABLE = '55P03';
const KEYS_PER_QUERY = 500;
/** Reading missing rows takes at most this share of the time. */
const REREAD_SHARE = 0.2;

/**
 * A new snapshot is `waiting` for the transactions that were open when it was planned. It is then `marked` in the WAL,
 * and has `passed` once the stream has reached that mark, so that no change from before a migration can follow it.
 */
type Stage = 'waiting' | 'marked' | 'passed' | 'reading' | 'read';

interface Job {
  readonly generation: number;
  stage: Stage;
  barrier: bigint | undefined;
  mark: string | undefined;
  limit: number;
  failures: number;
  retryAtMs: number;
  rereadAtMs: number;
  /** Tables take turns, so that a large one does not hold up the repair of another. */
  turn: number;
  wasReread: boolean;
  encoder?: TableEncoder;
  estimatedRows?: number | undefined;
}

export class TableReads {
  readonly #context: SourceContext;
  readonly #database: Connection;
  readonly #tables: CapturedTables;
  readonly #reader: ChunkReader;
  readonly #jobs = new WeakMap<CapturedTable, Job>();
  /** Streamed transactions that queries may not see yet. Rows without them would undo their changes. */
  readonly #streamed = new Set<number>();
  /** Transactions before this one may have been streamed without being in `#streamed`. */
  #barrier: bigint | undefined;
  #window: ReadWindow | undefined;
  #turns = 0;
  #reportedAtMs = nodeClock.monotonicMs();

  constructor(context: SourceContext, database: Connection, tables: CapturedTables) {
    this.#context = context;
    this.#database = database;
    this.#tables = tables;
    this.#reader = new ChunkReader(database, () => tables.searchPath);
  }

  #jobOf(captured: CapturedTable): Job {
    const known = this.#jobs.get(captured);
    if (known?.generation === captured.generation) return known;
    const { snapshot, name, awaitsSnapshot } = captured;
    if (snapshot && captured.readsSnapshot)
      this.#context.logger.info(
        { table: name, rows: snapshot.rows, reason: snapshot.reason },
        awaitsSnapshot ? 'Starting a snapshot' : 'Resuming a snapshot',
      );
    const job: Job = {
      generation: captured.generation,
      stage: awaitsSnapshot ? 'waiting' : 'reading',
      barrier: undefined,
      mark: undefined,
      limit: FIRST_CHUNK_ROWS,
      failures: 0,
      retryAtMs: 0,
      rereadAtMs: 0,
      turn: 0,
      wasReread: false,
    };
    this.#jobs.set(captured, job);
    return job;
  }

  /** Returns the tables that have rows to read, and whose changes are published. */
  #active(): [CapturedTable, Job][] {
    return this.#tables.all
      .filter((each) => (each.readsSnapshot || each.due.size > 0) && !each.isHalted && each.table?.membership)
      .map((each) => [each, this.#jobOf(each)]);
  }

  /** Their tombstones need no table, which may have been dropped since. */
  #truncated(): CapturedTable[] {
    return this.#tables.all.filter(({ snapshot, table }) => snapshot?.isSweepOnly && table);
  }

  /** Returns the halted tables whose TRUNCATE would otherwise wait for a snapshot that may never end. */
  get stranded(): CapturedTable[] {
    return this.#tables.all.filter(
      (each) => each.isHalted && each.table && each.entry?.truncatedBelow && !each.snapshot?.isSweepOnly,
    );
  }

  get hasWork(): boolean {
    return this.#active().length > 0 || this.#truncated().length > 0 || this.stranded.length > 0;
  }

  /** Returns the tables whose snapshot has written its last row. */
  get completed(): CapturedTable[] {
    const read = this.#active().filter(([{ readsSnapshot }, { stage }]) => readsSnapshot && stage === 'read');
    return [...read.map(([captured]) => captured), ...this.#truncated()];
  }

  /** The window of a table, if one is open. */
  windowOf(captured: CapturedTable): ReadWindow | undefined {
    return this.#window?.captured === captured ? this.#window : undefined;
  }

  onTransaction(xid: number): void {
    if (this.#streamed.add(xid).size <= TRACKED_MAX) return;
    this.#streamed.clear();
    this.#barrier = undefined;
  }

  /** Transaction ids wrap around, so they must not be kept for long. */
  forgetVisible(visible: Visibility): void {
    for (const xid of this.#streamed) if (visible.includes(xid)) this.#streamed.delete(xid);
  }

  /** Returns the window whose watermark this is. The caller must write its rows, and then call `close`. */
  onMessage({ prefix, content }: LogicalMessage): ReadWindow | undefined {
    if (prefix !== WATERMARK_PREFIX) return undefined;
    const text = content.toString();
    if (text === this.#window?.watermark) return this.#window;
    for (const [, job] of this.#active())
      if (job.stage === 'marked' && job.mark === text) job.stage = 'passed';
    return undefined;
  }

  /** Lets the snapshots begin whose mark has passed. The caller must have committed. */
  async begin(): Promise<void> {
    const passed = this.#active().filter(([, { stage }]) => stage === 'passed');
    // Concurrent calls share one metadata request. In sequence, they would hold up the stream for each table.
    await Promise.all(
      passed.map(async ([captured, job]) => {
        const { snapshot, settings } = captured;
        // After the snapshot, every row has a record beyond these offsets.
        captured.begin(snapshot?.isRepeated ? await endOffsets(this.#context.client, settings.topic) : []);
        job.stage = 'reading';
      }),
    );
  }

  close(window: ReadWindow): void {
    const { captured, result, isValid } = window;
    if (this.#window === window) this.#window = undefined;
    if (!isValid || !result || !('progress' in result.read)) return;
    const { progress, isLast } = result.read;
    captured.advance(progress);
    const job = this.#jobOf(captured);
    if (isLast) job.stage = 'read';
    this.#report(
      { table: captured.name, rows: progress.rows, estimatedRows: job.estimatedRows },
      'Snapshot in progress',
    );
  }

  /** Returns the next work for the connection, if there is any. It must not be called while earlier work is running. */
  next(): (() => Promise<void>) | undefined {
    if (this.#window?.isValid === false) this.#window = undefined;
    const nowMs = nodeClock.monotonicMs();
    const ready = this.#active().filter(([, { retryAtMs }]) => nowMs >= retryAtMs);
    const waiting = ready.filter(([, { stage }]) => stage === 'waiting');
    if (waiting.length > 0) return () => this.#mark(waiting);
    if (this.#window) return undefined;
    const mayReread = ([captured, job]: [CapturedTable, Job]): boolean =>
      captured.due.size > 0 && nowMs >= job.rereadAtMs;
    const hasChunks = ([captured, job]: [CapturedTable, Job]): boolean =>
      job.stage === 'reading' && captured.readsSnapshot;
    const [first] = ready
      .filter((each) => mayReread(each) || hasChunks(each))
      .sort(([, a], [, b]) => a.turn - b.turn);
    if (!first) return undefined;
    const [captured, job] = first;
    job.turn = ++this.#turns;
    job.wasReread = mayReread(first) && !(job.wasReread && hasChunks(first));
    return () => this.#read(captured, job);
  }

  async #mark(jobs: readonly [CapturedTable, Job][]): Promise<void> {
    if (jobs.some(([, { barrier }]) => barrier === undefined)) {
      const barrier = await this.#newBarrier();
      for (const [, job] of jobs) job.barrier ??= barrier;
    }
    const visible = await readVisibility(this.#database);
    const mark = newWatermark();
    for (const [captured, job] of jobs) {
      const writer = await this.#olderWriter(captured, visible, job.barrier ?? 0n);
      if (writer === undefined) Object.assign(job, { stage: 'marked', mark, failures: 0 });
      else this.#waitFor(writer, captured, job);
    }
    if (jobs.some(([, job]) => job.mark === mark)) await this.#database.rows(emit(mark));
  }

  /**
   * Describes a transaction from before `barrier` that may have written to the table. It keeps its lock until queries
   * see it, so a long transaction on other tables holds up nothing.
   */
  async #olderWriter(
    { table }: CapturedTable,
    { xmin }: Visibility,
    barrier: bigint,
  ): Promise<string | undefined> {
    if (xmin >= barrier) return undefined;
    const [[xid, pid] = []] = await this.#database.rows(
      `WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted)
      SELECT x.transactionid, x.pid FROM locks r JOIN locks x USING (virtualtransaction)
      WHERE r.relation = ANY($1) AND r.database = (SELECT oid FROM pg_database WHERE datname = current_database())
        AND r.mode NOT IN ('AccessShareLock', 'RowShareLock') AND x.locktype = 'transactionid'
        AND x.mode = 'ExclusiveLock' AND age(x.transactionid) > age($2::xid) ORDER BY age(x.transactionid) DESC LIMIT 1`,
      [table?.parts.map(({ oid }) => oid), `${BigInt.asUintN(32, barrier)}`],
    );
    return xid ? `the transaction ${xid}${pid ? ` of process ${pid}` : ''} to end` : undefined;
  }

  async #newBarrier(): Promise<bigint> {
    const barrier = BigInt(await this.#database.text('SELECT pg_current_xact_id()'));
    this.#barrier ??= barrier;
    return barrier;
  }

  async #read(captured: CapturedTable, job: Job): Promise<void> {
    const { table, snapshot, version } = captured;
    if (!table) return;
    const startMs = nodeClock.monotonicMs();
    const ids = [...captured.due].slice(0, isUnindexed(table) ? undefined : KEYS_PER_QUERY);
    const requested = job.wasReread ? ids.flatMap((id) => captured.missing.get(id) ?? []) : undefined;
    const window = new ReadWindow(captured, newWatermark(), requested);
    this.#window = window;
    const unseen = await this.#unseen(captured);
    if (unseen !== undefined) {
      window.discard();
      return this.#waitFor(unseen, captured, job);
    }
    try {
      // This query's lock keeps the columns as they are between reading the catalog and the rows. Unlike LOCK, it
      // requires no privilege on excluded columns.
      await this.#database.rows(
        `BEGIN; SET LOCAL lock_timeout = ${LOCK_TIMEOUT_MS}; SELECT FROM ${relationOf(table)} LIMIT 0`,
      );
      const current = await readDefinition(this.#database, this.#context.settings.slot, table.settings);
      if (JSON.stringify(current) !== version) {
        window.discard();
        this.#tables.requestPoll();
        this.#postpone(job);
        return void (await this.#database.rows('ROLLBACK'));
      }
      const encoder = await this.#encoderOf(captured, table, job);
      const limit = Math.min(job.limit, this.#context.settings.snapshotRowsMax);
      const read =
        snapshot && !requested
          ? await this.#reader.next(encoder, snapshot, limit)
          : await this.#reader.withKeys(encoder, requested?.map(({ key }) => key) ?? [], limit);
      window.fill(encoder, read);
      await this.#database.rows(`${WITH_CATALOG_PATH} ${emit(window.watermark)}; COMMIT`);
      Object.assign(job, { limit: read.nextLimit, failures: 0 });
      if (requested) job.rereadAtMs = startMs + (nodeClock.monotonicMs() - startMs) / REREAD_SHARE;
      captured.obstruct(undefined);
    } catch (error) {
      window.discard();
      if (stateOf(error) === undefined) throw error;
      // If the connection has survived the error, it concerns only this table.
      await this.#database.rows('ROLLBACK').catch(() => Promise.reject(error));
      this.#onReadError(captured, error);
      this.#postpone(job);
    }
  }

  async #encoderOf(captured: CapturedTable, table: Table, job: Job): Promise<TableEncoder> {
    if (job.encoder?.table === table) return job.encoder;
    const columns = replicatedColumns(table);
    const layout = {
      columns,
      types: await readTypes(this.#database, columns),
      excluded: excludedOf(captured, table, columns),
    };
    job.encoder = new TableEncoder(
      table,
      layout,
      this.#context.settings,
      this.#database.client.database ?? '',
    );
    const estimate =
      "SELECT sum(reltuples) FROM pg_class WHERE oid = ANY($1) AND relkind = 'r' AND reltuples > 0";
    job.estimatedRows =
      Number(await this.#database.text(estimate, [table.parts.map(({ oid }) => oid)])) || undefined;
    return job.encoder;
  }

  /** Returns undefined once queries see every change of the table that was streamed before the call. */
  async #unseen(captured: CapturedTable): Promise<string | undefined> {
    let pending = [...this.#streamed];
    const barrier = this.#barrier ?? (await this.#newBarrier());
    for (let attempt = 0; attempt < VISIBILITY_ATTEMPTS; attempt++) {
      const visible = await readVisibility(this.#database);
      this.forgetVisible(visible);
      pending = pending.filter((xid) => !visible.includes(xid));
      if (pending.length === 0) return this.#olderWriter(captured, visible, barrier);
      await sleep(nodeTimers, VISIBILITY_RETRY_MS);
    }
    return 'a commit to reach a synchronous standby';
  }

  #onReadError(captured: CapturedTable, error: unknown): void {
    if (stateOf(error) === LOCK_NOT_AVAILABLE) {
      this.#wait(captured, 'a lock on the table');
      return;
    }
    this.#tables.requestPoll();
    const unknown: Staleness = {
      cause: 'unreadable',
      message: `${captured.name} cannot be read: ${reasonOf(error)}`,
      repair: 'Correct the cause. The source keeps trying.',
    };
    const known = captured.problems.find(({ cause }) => cause === 'unreadable');
    // The next poll explains a table or a column that has just been dropped.
    captured.obstruct(known ?? unknown, !known && ['42P01', '42703'].includes(stateOf(error) ?? ''));
  }

  #waitFor(what: string, captured: CapturedTable, job: Job): void {
    this.#wait(captured, what);
    this.#postpone(job);
  }

  #wait(captured: CapturedTable, what: string): void {
    const message = `The snapshot of ${captured.name} is waiting for ${what}`;
    captured.obstruct(
      { cause: 'locked', message, repair: 'Find the transaction in pg_stat_activity, and end it.' },
      true,
    );
  }

  #postpone(job: Job): void {
    job.retryAtMs = nodeClock.monotonicMs() + backoffMs(++job.failures, RETRY_MS_MIN, RETRY_MS_MAX);
  }

  #report(fields: object, message: string): void {
    if (nodeClock.monotonicMs() < this.#reportedAtMs + REPORT_MS) return;
    this.#reportedAtMs = nodeClock.monotonicMs();
    this.#context.logger.info(fields, message);
  }
}

const newWatermark = (): string => Buffer.from(nodeRandom.bytes(16)).toString('hex');

const emit = (watermark: string): string =>
  `SELECT pg_logical_emit_message(true, '${WATERMARK_PREFIX}', '${watermark}'::text)`;
