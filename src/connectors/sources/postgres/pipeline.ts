/** Writes the replication stream to the cluster, and decides when to commit and what to confirm. */

import { asError } from '../../../core/platform/as-error.ts';
import { assert } from '../../../core/platform/assert.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { backoffMs, sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { OutboxRelay } from '../outbox-relay.ts';
import type { SourceProgress } from '../progress.ts';
import type { Position } from '../state.ts';
import type { StateStore } from '../state-store.ts';
import type { SourceContext, Writer } from '../writer.ts';
import type { CapturedTables } from './captured-tables.ts';
import { readStorageDigest, readVisibility, type Visibility } from './catalog.ts';
import type { Confirmations } from './confirmations.ts';
import type { Connection } from './connection.ts';
import { Encoders } from './encoders.ts';
import { SkippedMessages } from './outbox-prefix.ts';
import {
  type Begin,
  type Change,
  type LogicalMessage,
  lsnOf,
  lsnText,
  type StreamMessage,
} from './pgoutput.ts';
import type { Publisher } from './publisher.ts';
import type { ReadWindow } from './read-window.ts';
import { Replay } from './replay.ts';
import type { ReplicationStream } from './replication.ts';
import { RowWriter } from './row-writer.ts';
import type { StatusReport } from './status-report.ts';
import { TableReads } from './table-reads.ts';
import { Tombstones } from './tombstones.ts';

/** With a backlog, database transactions share one transaction of the cluster for this long. */
const BATCH_MS = 100;
/** How often a position without records is stored, so that writes to other tables do not retain WAL. */
const IDLE_COMMIT_MS = 1_000;
/** The watermark of an idle database stays this far behind its clock, so that a commit in progress keeps its own time. */
const IDLE_MARGIN_MICROS = 100_000;
const VERIFY_MS = 10_000;
const TICK_MS = 250;
/** The tick while tables are being read or published. */
const BUSY_TICK_MS = 20;
const SLOW_COMMIT_ATTEMPTS = 12;
/** A commit is streamed a moment before queries see it. One that waits for a standby must not stop the source. */
const DIGEST_ATTEMPTS = 6;

/** The resources of an active instance. They are discarded together after any failure. */
export interface Session {
  /** Has the defaults that the state remembers. */
  readonly context: SourceContext;
  /** For the short queries that the stream waits for. */
  readonly database: Connection;
  /** For the queries that take a lock on a table. */
  readonly background: Connection;
  readonly stream: ReplicationStream;
  readonly confirmations: Confirmations;
  /** The position of the slot, at which the stream starts. It may precede the stored position. */
  readonly from: bigint;
  readonly writer: Writer;
  readonly tables: CapturedTables;
  readonly publisher: Publisher;
  readonly progress: SourceProgress;
  readonly store: StateStore;
  readonly status: StatusReport;
  readonly signal: AbortSignal;
}

export class Pipeline {
  readonly #context: SourceContext;
  readonly #session: Session;
  readonly #writer: Writer;
  readonly #outbox: OutboxRelay;
  readonly #encoders: Encoders;
  readonly #reads: TableReads;
  readonly #rows: RowWriter;
  readonly #tombstones: Tombstones;
  readonly #replay: Replay;
  readonly #skipped: SkippedMessages;
  /** The position in the store. */
  readonly #position: Position;
  /** The position up to which the stream has been handed to the writer. */
  #lsn: bigint;
  #transaction: Begin | undefined;
  /** The last transaction of which this session has written anything. */
  #last: Begin | undefined;
  /** The changes of the current transaction that have been processed, and those that have been committed. */
  #changes = 0;
  #committedChanges = 0;
  /** The window whose watermark is in the current transaction. */
  #window: ReadWindow | undefined;
  #visible: Visibility | undefined;
  /** The server's clock at a position that the stream has yet to reach. */
  #serverTime: { readonly lsn: bigint; readonly micros: number } | undefined;
  #storageDigest: string | undefined;
  /** The last transaction that ended after the last check for migrations. */
  #uncheckedXid: number | undefined;
  #isBackgroundBusy = false;
  #backgroundFailure: Error | undefined;
  #tickMs = BUSY_TICK_MS;
  #committedAtMs = 0;
  #reportedAtMs = 0;
  #verifiedAtMs = nodeClock.monotonicMs();

  constructor(session: Session, outbox: OutboxRelay) {
    const { context, database, writer, tables, progress, store, signal } = session;
    assert(store.position !== undefined, 'a session has a position');
    this.#context = context;
    this.#session = session;
    this.#writer = writer;
    this.#outbox = outbox;
    this.#skipped = new SkippedMessages(context, database);
    this.#position = store.position;
    progress.limit();
    this.#encoders = new Encoders(context, database, tables, (xid) => this.#untilVisible(xid));
    this.#reads = new TableReads(context, session.background, tables);
    const parts = { writer, encoders: this.#encoders, reads: this.#reads };
    const commits = { relieve: () => this.#relieve(), split: (reason: string) => this.#commit(reason) };
    this.#tombstones = new Tombstones(context, { ...parts, commits, progress, signal });
    this.#rows = new RowWriter(context, {
      ...parts,
      database,
      tombstones: this.#tombstones,
      commitIfWhole: async () => (this.#changes === 0 ? this.#commit() : undefined),
    });
    this.#lsn = lsnOf(store.position.lsn);
    // The session has just committed its position again.
    const { stateOffset } = writer;
    this.#replay = new Replay(store.position, session.from, (lsn) =>
      session.confirmations.onStored(lsn, stateOffset),
    );
  }

  async run(): Promise<never> {
    const { stream } = this.#session;
    for (;;) {
      if (this.#backgroundFailure) throw this.#backgroundFailure;
      if (this.#transaction) await this.#relieve();
      else if (stream.isDrained || this.#writer.isEmpty) await this.#betweenTransactions();
      const messages = await stream.take(this.#tickMs);
      await this.#encoders.refreshComposites(messages);
      for (const message of messages) {
        const pending = this.#handle(message);
        if (pending) await pending;
      }
    }
  }

  #handle(message: StreamMessage): Promise<void> | undefined {
    switch (message.tag) {
      case 'begin': {
        const { partial } = this.#position;
        this.#transaction = message;
        this.#changes = 0;
        this.#committedChanges =
          partial && lsnOf(partial.commitLsn) === message.commitLsn ? partial.changes : 0;
        if (this.#replay.onBegin(message)) this.#committedChanges = Number.POSITIVE_INFINITY;
        else this.#session.progress.begin(message.micros);
        return undefined;
      }
      case 'commit': {
        const transaction = this.#current();
        this.#transaction = undefined;
        this.#replay.onProgress(message.endLsn);
        if (message.endLsn <= this.#lsn) return undefined;
        this.#lsn = message.endLsn;
        this.#last = transaction;
        this.#uncheckedXid = transaction.xid;
        if (this.#window) return this.#onWatermark(this.#window, transaction);
        this.#session.progress.end();
        return this.#writer.ageMs > BATCH_MS || this.#outbox.isIsolating
          ? this.#betweenTransactions()
          : undefined;
      }
      case 'keepalive':
        if (this.#transaction) return undefined;
        this.#replay.onProgress(message.lsn);
        if (message.lsn > this.#lsn) this.#lsn = message.lsn;
        // A server that shuts down waits until its last position is confirmed.
        return message.wantsReply ? this.#checkAndCommit() : undefined;
      case 'type':
        this.#encoders.onType(message);
        return undefined;
      case 'relation':
        this.#encoders.onRelation(message);
        return undefined;
      default:
        return message.tag === 'message' && !message.isTransactional
          ? this.#onStrayMessage(message)
          : this.#onChange(message);
    }
  }

  #current(): Begin {
    if (!this.#transaction) throw new Error('PostgreSQL sent a change outside a transaction');
    return this.#transaction;
  }

  async #betweenTransactions(): Promise<void> {
    const { tables, progress, store, status } = this.#session;
    const nowMs = nodeClock.monotonicMs();
    const hasAdvanced = this.#lsn > lsnOf(this.#position.lsn);
    if (!this.#writer.isEmpty || (hasAdvanced && nowMs > this.#committedAtMs + IDLE_COMMIT_MS))
      await this.#checkAndCommit();
    if (tables.isPollDue) await this.#poll();
    // Without a transaction to show that time passes, the watermark follows the clock of the server.
    const isAtServerTime = this.#serverTime && this.#lsn >= this.#serverTime.lsn && !this.#position.partial;
    if (this.#serverTime && isAtServerTime) {
      progress.advance(this.#serverTime.micros);
      this.#serverTime = undefined;
    }
    if (nowMs > this.#reportedAtMs + TICK_MS) this.#updateStatus();
    if (nowMs > this.#verifiedAtMs + VERIFY_MS) {
      await this.#writer.verifyTopics();
      this.#verifiedAtMs = nodeClock.monotonicMs();
    }
    const hasWork = this.#reads.hasWork || tables.changes.length > 0;
    this.#tickMs = hasWork ? BUSY_TICK_MS : TICK_MS;
    if (hasWork) {
      await this.#reads.begin();
      this.#startBackgroundWork();
      // After a restart, no snapshot may end before the rest of a split transaction.
      if (!this.#position.partial) await this.#tombstones.completeSnapshots();
    }
    const isTimeDue = isAtServerTime && progress.hasAdvanced;
    if (store.hasChanges || status.isDue || isTimeDue || !this.#writer.isEmpty) await this.#checkAndCommit();
  }

  async #poll(): Promise<void> {
    const { tables } = this.#session;
    await tables.poll();
    // Transaction ids wrap around, so an old result must not be used.
    this.#visible = tables.visible;
    if (this.#visible) this.#reads.forgetVisible(this.#visible);
    this.#serverTime ??= { lsn: lsnOf(tables.walEnd), micros: tables.polledMicros - IDLE_MARGIN_MICROS };
  }

  /**
   * Commits between transactions, which alone publishes a later watermark. A migration before that watermark starts its
   * snapshot in the same commit, so no reader takes the outdated rows for a state of the database.
   */
  async #checkAndCommit(): Promise<void> {
    const { progress } = this.#session;
    const { partial } = this.#position;
    if (!partial || lsnOf(partial.commitLsn) < this.#lsn) progress.end();
    if (progress.isLimited && (await this.#hasStorageChanged())) await this.#poll();
    progress.limit();
    await this.#commit();
  }

  /** The stream does not show a rewrite, and sends no Relation message when a partition leaves. */
  async #hasStorageChanged(): Promise<boolean> {
    const { database, tables } = this.#session;
    const oids = tables.all.flatMap(({ table }) => table?.oid ?? []);
    const [known, xid] = [this.#storageDigest, this.#uncheckedXid];
    this.#uncheckedXid = undefined;
    if (oids.length === 0) return false;
    for (let attempt = 0; attempt < DIGEST_ATTEMPTS; attempt++) {
      if (attempt > 0) await sleep(nodeTimers, backoffMs(attempt, 1, BUSY_TICK_MS));
      const { digest, visible } = await readStorageDigest(database, oids);
      this.#storageDigest = digest;
      if (xid === undefined || visible.includes(xid)) break;
    }
    return this.#storageDigest !== known;
  }

  #startBackgroundWork(): void {
    if (this.#isBackgroundBusy || this.#session.signal.aborted) return;
    const work = this.#session.publisher.next() ?? this.#reads.next();
    if (!work) return;
    this.#isBackgroundBusy = true;
    work().then(
      () => {
        this.#isBackgroundBusy = false;
        this.#startBackgroundWork();
      },
      (error: unknown) => {
        this.#backgroundFailure = asError(error);
      },
    );
  }

  #updateStatus(): void {
    const { tables, status } = this.#session;
    this.#reportedAtMs = nodeClock.monotonicMs();
    status.update(tables.all, Math.max(0, Number(lsnOf(tables.walEnd) - this.#lsn)));
  }

  async #onChange(change: Change): Promise<void> {
    const transaction = this.#current();
    const described = this.#encoders.takeLastRelation();
    if (this.#changes === 0) this.#reads.onTransaction(transaction.xid);
    if (this.#changes >= this.#committedChanges) {
      if (this.#changes - this.#committedChanges >= this.#context.settings.transactionChangesMax)
        await this.#commit('transactionChangesMax');
      if (this.#writer.isFull) await this.#relieve();
      const pending =
        change.tag === 'row'
          ? this.#rows.onChange(change, transaction, described === change.oid ? undefined : described)
          : change.tag === 'message'
            ? this.#onMessage(change, transaction)
            : this.#tombstones.onTruncate(change.oids, transaction);
      if (pending) await pending;
    }
    this.#changes++;
  }

  async #onMessage(message: LogicalMessage, { xid }: Begin): Promise<void> {
    this.#window ??= this.#reads.onMessage(message);
    if (message.prefix !== this.#context.settings.outbox?.prefix) return this.#skipped.onMessage(message);
    // A worker must find the rows that were committed with its job.
    await this.#untilVisible(xid);
    await this.#outbox.deliver(this.#writer, lsnText(message.lsn), message.content);
  }

  async #untilVisible(xid: number): Promise<void> {
    for (let attempt = 0; !this.#visible?.includes(xid); attempt++) {
      if (attempt > 0) await sleep(nodeTimers, backoffMs(attempt, 1, TICK_MS));
      if (attempt === SLOW_COMMIT_ATTEMPTS)
        this.#context.logger.warn(
          { xid },
          'A change is waiting for its commit to reach a synchronous standby',
        );
      // The commit may be waiting for this source.
      if (attempt >= SLOW_COMMIT_ATTEMPTS) await this.#session.tables.verifyServer();
      await this.#relieve();
      this.#visible = await readVisibility(this.#session.database);
    }
  }

  /** A non-transactional message arrives between transactions, even if its own has rolled back. */
  async #onStrayMessage({ prefix, lsn, content }: LogicalMessage): Promise<void> {
    if (prefix !== this.#context.settings.outbox?.prefix || lsn <= this.#lsn) return;
    this.#writer.deadLetter(
      lsnText(lsn),
      content,
      'the message is not transactional; pass true to pg_logical_emit_message',
    );
    this.#lsn = lsn;
    await this.#relieve();
  }

  async #onWatermark(window: ReadWindow, watermark: Begin): Promise<void> {
    assert(!this.#transaction, 'rows are written between database transactions');
    this.#window = undefined;
    await this.#rows.onWatermark(window, watermark);
    this.#session.progress.end();
    this.#reads.close(window);
    // The next query runs during the commit.
    this.#startBackgroundWork();
    await this.#betweenTransactions();
  }

  /** Bounds the memory and the duration of the open transaction. */
  async #relieve(): Promise<void> {
    this.#session.signal.throwIfAborted();
    if (this.#writer.ageMs > this.#context.settings.transactionTimeoutMs / 2)
      await this.#commit('transactionTimeoutMs');
    else if (this.#writer.isFull) await this.#writer.flush();
  }

  /** Commits the records with their position, and only then confirms it. `reason` explains a split transaction. */
  async #commit(reason?: string): Promise<void> {
    const { store, confirmations, progress, tables, status } = this.#session;
    const { settings, logger, meter } = this.#context;
    const position = this.#position;
    assert(this.#lsn >= lsnOf(position.lsn), 'the stored position never decreases', position);
    position.lsn = lsnText(this.#lsn);
    if (position.partial && lsnOf(position.partial.commitLsn) < this.#lsn) position.partial = undefined;
    if (this.#transaction && this.#changes > this.#committedChanges) {
      position.partial = { commitLsn: lsnText(this.#transaction.commitLsn), changes: this.#changes };
      this.#committedChanges = this.#changes;
      this.#last = this.#transaction;
      meter.counter(SOURCE_METRICS.splits, settings.name).add();
      logger.warn({ ...position.partial, reason }, 'Committing a part of a database transaction');
    }
    if (this.#last) position.last = { commitLsn: lsnText(this.#last.commitLsn), micros: this.#last.micros };
    if (!this.#transaction && !position.partial) progress.end();
    position.watermarkMicros = progress.micros;
    for (const captured of tables.all) captured.save();
    if (store.hasChanges || status.isDue) this.#updateStatus();
    await this.#writer.commitWith([...(status.isDue ? [status.take()] : []), ...store.takeChanges()]);
    this.#outbox.onCommit();
    this.#committedAtMs = nodeClock.monotonicMs();
    if (this.#replay.isVerified) confirmations.onStored(this.#lsn, this.#writer.stateOffset);
  }
}
