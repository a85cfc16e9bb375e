/** Runs the sessions of an outbox table. They share no connection, lock, producer or state with the stream. */

import { abortable } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { Sample } from '../../../core/platform/ports.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { atMost, sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { STATUS_KEY } from '../../runtime/status.ts';
import { SourceError } from '../errors.ts';
import { fatalOf } from '../failures.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import { OutboxRelay } from '../outbox-relay.ts';
import { Connection, withDatabase } from '../postgres/connection.ts';
import { check } from '../postgres/maintenance.ts';
import { readSlot } from '../postgres/slot.ts';
import { PostgresSource } from '../postgres/source.ts';
import { runSessions } from '../sessions.ts';
import type { Settings } from '../settings.ts';
import { type SourceContext, Writer } from '../writer.ts';
import { deliver, readState, recover, type Session, type TableOutboxSettings } from './delivery.ts';
import { OutboxRows } from './rows.ts';
import { checkTable } from './schema.ts';
import { OUTBOX_KEY } from './state.ts';
import { TableStatus } from './status.ts';

const STANDBY_POLL_MS = 500;
/** An instance that freezes after taking the lock, but before it delivers, loses the lock after this time. */
const SETUP_TIMEOUT_MS = 60_000;
const SCRAPE_TIMEOUT_MS = 3_000;
const BACKLOG_CACHE_MS = 1_000;
const LAST_STATUS_TIMEOUT_MS = 1_000;

type Backlog = Awaited<ReturnType<OutboxRows['backlog']>>;

const writerOf = (context: SourceContext): Writer => new Writer(context, 'outbox');

/** A slot from before the move to a table may still receive messages. It is read until `--remove` drops it. */
async function needsStream(database: Connection, settings: Settings): Promise<boolean> {
  return settings.tables.length > 0 || (await readSlot(database, settings)) !== undefined;
}

/** Checks the table, and the stream if there is one. Returns warnings. @throws SourceError */
export async function checkWithTable(settings: Settings, { table }: TableOutboxSettings): Promise<string[]> {
  const rejections: SourceError[] = [];
  const collect = (error: unknown): string[] => {
    // The first rejection explains more than an error that may follow from it.
    if (!(error instanceof SourceError && error.code === 'DATABASE_NOT_READY')) throw rejections[0] ?? error;
    rejections.push(error);
    return [];
  };
  const [warnings, hasStream] = await withDatabase(settings, async (database) => {
    const found = await checkTable(database, table).catch(collect);
    await new OutboxRows(database, table).claim(settings.name);
    return [found, await needsStream(database, settings)] as const;
  });
  if (hasStream) warnings.push(...(await check(settings).catch(collect)));
  const [first, second] = rejections;
  if (!first) return warnings;
  if (!second) throw first;
  const more = second.message.replace(/^(the database is not ready:\n- )?/, '\n- ');
  throw new SourceError('DATABASE_NOT_READY', first.message + more);
}

export function tableOutboxOf({ outbox }: Settings): TableOutboxSettings | undefined {
  return outbox?.table === undefined ? undefined : { ...outbox, table: outbox.table };
}

/** Discards a state that cannot be read. Any other stays, because no loss of a slot affects it. */
export async function resyncTable(context: SourceContext): Promise<void> {
  const error = await readState(context).then(() => undefined, asError);
  if (!(error instanceof SourceError)) return;
  const writer = writerOf(context);
  try {
    await writer.fence();
    await writer.commitWith([[OUTBOX_KEY, null]]);
  } finally {
    await writer.close();
  }
}

/** A source with an outbox table. It also runs the stream if there is one, and stops if either fails. */
export class TableOutboxSource {
  closed = false;
  readonly #context: SourceContext;
  readonly #outbox: TableOutboxSettings;
  readonly #relay: OutboxRelay;
  readonly #status: TableStatus;
  readonly #stopping = new AbortController();
  /** Undefined until the first connection has shown whether there is a stream. */
  #stream: PostgresSource | null | undefined;
  #streaming: Promise<void> | undefined;
  #running: Promise<void> | undefined;
  #onStarted = (): void => {};
  #hasStarted = false;
  #hasStreamStarted = false;
  #isActive = false;
  /** True if no other instance has been seen active since this one was. */
  #wasActiveLast = false;
  /** Frequent scrapes share one query, so that they cannot load the database with connections. */
  #backlog: Promise<Backlog | undefined> = Promise.resolve(undefined);
  #backlogExpiryMs = 0;

  constructor(context: SourceContext, outbox: TableOutboxSettings) {
    const { settings, meter, client } = context;
    this.#context = context;
    this.#outbox = outbox;
    this.#relay = new OutboxRelay(settings);
    this.#status = new TableStatus(outbox.table);
    client.attach(this);
    meter.onScrape((sample) => this.#measure(sample));
    // An alert on an increase needs the zero before it.
    meter.counter(SOURCE_METRICS.deadLetters, settings.name).add(0);
  }

  /** Calls `onStarted` once the table and the stream are active or wait as standbys. @throws SourceError */
  run(onStarted: () => void): Promise<void> {
    this.#onStarted = () => {
      if (this.#hasStarted && (this.#hasStreamStarted || !this.#stream)) onStarted();
    };
    this.#running = this.#run();
    return this.#running;
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#running?.catch(() => {});
  }

  async #run(): Promise<void> {
    const error = await runSessions(this.#context, {
      signal: this.#stopping.signal,
      outbox: this.#relay,
      hasStarted: () => this.#hasStarted,
      runSession: () => this.#runSession(),
    }).then(() => undefined, asError);
    await this.#stream?.close();
    // A stream knows nothing of the table's failure, and may fail before it can write a status.
    const failure = error ?? (this.#hasStreamStarted ? undefined : await this.#streaming?.catch(asError));
    if (this.#wasActiveLast && (failure || !this.#stream))
      await this.#writeLastStatus(failure ? fatalOf(failure) : undefined).catch(() => {});
    this.closed = true;
    if (error) throw error;
    await this.#streaming;
  }

  async #runSession(): Promise<never> {
    const ending = new AbortController();
    const writer = writerOf(this.#context);
    try {
      return await abortable(this.#deliver(writer, ending.signal), this.#stopping.signal);
    } finally {
      this.#isActive = false;
      ending.abort();
      await writer.close();
    }
  }

  async #deliver(writer: Writer, signal: AbortSignal): Promise<never> {
    const { settings, logger } = this.#context;
    const outbox = this.#outbox;
    const { table } = outbox;
    const database = await Connection.open(settings, 'queries', signal);
    // A restore or a migration may be recreating the table, and the stream must not stop for that.
    const retriedOnceStarted = (cause: unknown): never => {
      throw this.#hasStarted && cause instanceof SourceError ? new Error(cause.message, { cause }) : cause;
    };
    const warnings = await checkTable(database, table).catch(retriedOnceStarted);
    const rows = new OutboxRows(database, table);
    await rows.claim(settings.name).catch(retriedOnceStarted);
    if (this.#stream === undefined) {
      const hasStream = await needsStream(database, settings);
      signal.throwIfAborted();
      for (const warning of warnings) logger.warn({}, warning);
      this.#stream = hasStream ? this.#startStream() : null;
    }
    // The statistics of a queue are always outdated, so the planner must not choose by them.
    await database.rows(
      `SET synchronous_commit = on; SET enable_seqscan = off; SET enable_sort = off; SET jit = off; SET idle_session_timeout = ${SETUP_TIMEOUT_MS}`,
    );
    for (let polls = 0; !(await rows.tryLock()); polls++) {
      if (polls === 0) {
        // Two sources that start at the same moment can both pass the first claim.
        await rows.claim(settings.name).catch(retriedOnceStarted);
        logger.info({ table }, 'Another instance delivers the outbox table, so this one waits as a standby');
        this.#context.onState?.('standby');
      }
      // This instance may be the one that runs the stream, and so reports the status.
      if (this.#stream) await this.#status.measure(rows);
      this.#wasActiveLast = false;
      this.#started();
      await sleep(nodeTimers, STANDBY_POLL_MS, signal);
    }
    await writer.fence();
    this.#wasActiveLast = true;
    this.#status.onActive();
    await writer.createTopics();
    const report = async (): Promise<void> => {
      if ((await this.#status.measure(rows)) && !this.#stream)
        await writer.commitWith([[STATUS_KEY, this.#status.textOf('running')]]);
    };
    const session: Session = { outbox, rows, writer, relay: this.#relay, signal, logger, report };
    const state = await recover(this.#context, session);
    await database.rows(`SET idle_session_timeout = ${settings.sessionTimeoutMs}`);
    this.#isActive = true;
    this.#context.onState?.('running');
    logger.info({ table, readsSlot: this.#stream !== null }, 'The outbox table is active');
    this.#started();
    return deliver(session, state);
  }

  #started(): void {
    this.#hasStarted = true;
    this.#onStarted();
  }

  #startStream(): PostgresSource {
    this.#status.onStream();
    const stream = new PostgresSource({ ...this.#context, outboxStatus: () => this.#status.outbox });
    this.#streaming = stream.run(() => {
      this.#hasStreamStarted = true;
      this.#onStarted();
    });
    this.#streaming.catch(() => this.#stopping.abort());
    return stream;
  }

  /** Uses no transaction, because a new one would fence the instance that takes over. */
  async #writeLastStatus(failure: SourceError | undefined): Promise<void> {
    const { client, settings } = this.#context;
    const producer = client.producer();
    const value = this.#status.textOf(failure ? 'failed' : 'stopped', failure);
    // If this fails, readers see that the last status is outdated.
    producer.send({ topic: settings.stateTopic, partition: 0, key: STATUS_KEY, value }).catch(() => {});
    await producer.close({ timeoutMs: LAST_STATUS_TIMEOUT_MS });
  }

  /** Uses a connection of its own, because the backlog matters most while no session works. */
  async #measure(sample: Sample): Promise<void> {
    if (this.closed) return;
    const { settings } = this.#context;
    if (!this.#stream) sample(SOURCE_METRICS.active, this.#isActive ? 1 : 0, settings.name);
    if (nodeClock.monotonicMs() >= this.#backlogExpiryMs) {
      this.#backlogExpiryMs = Number.POSITIVE_INFINITY;
      this.#backlog = withDatabase(settings, (database) =>
        new OutboxRows(database, this.#outbox.table).backlog(),
      )
        // The session logs an unreachable database.
        .catch(() => undefined)
        .finally(() => {
          this.#backlogExpiryMs = nodeClock.monotonicMs() + BACKLOG_CACHE_MS;
        });
    }
    const query = this.#backlog;
    await atMost(nodeTimers, SCRAPE_TIMEOUT_MS, query);
    const backlog = await Promise.race([query, undefined]);
    if (!backlog) return;
    sample(SOURCE_METRICS.outboxBacklog, backlog.rows, settings.name);
    sample(SOURCE_METRICS.outboxAge, backlog.ageSeconds, settings.name);
  }
}
