/** Runs one session after another. Each waits for its turn, fences its predecessors and resumes from their state. */

import { abortable } from '../../../core/client/waiting.ts';
import type { Sample } from '../../../core/platform/ports.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { atMost, sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { SourceError } from '../errors.ts';
import { fatalOf, isRecordRejection } from '../failures.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import { OutboxRelay } from '../outbox-relay.ts';
import { SourceProgress } from '../progress.ts';
import { runSessions } from '../sessions.ts';
import { StateStore } from '../state-store.ts';
import { TopicRejections } from '../topic-rejections.ts';
import { findTopic, type SourceContext, Writer } from '../writer.ts';
import { CapturedTables } from './captured-tables.ts';
import { readServer } from './catalog.ts';
import { Confirmations } from './confirmations.ts';
import { Connection, withDatabase } from './connection.ts';
import { Pipeline, type Session } from './pipeline.ts';
import { checkRole, mayWaitForSource, preflight, WILDCARD_STANDBYS } from './preflight.ts';
import { setUpPublication } from './publication.ts';
import { Publisher } from './publisher.ts';
import { ReplicationStream } from './replication.ts';
import { resume } from './resume.ts';
import { readSlot, type Slot, tryLock, verifySlot } from './slot.ts';
import { StatusReport } from './status-report.ts';

const STANDBY_POLL_MS = 500;
/** An instance that freezes after taking the lock, but before it streams, loses the lock after this time. */
const SETUP_TIMEOUT_MS = 60_000;
const SCRAPE_TIMEOUT_MS = 3_000;
const SLOT_CACHE_MS = 1_000;

export class PostgresSource {
  closed = false;
  readonly #context: SourceContext;
  readonly #outbox: OutboxRelay;
  readonly #status: StatusReport;
  readonly #rejections = new TopicRejections();
  readonly #warnings = new Set<string>();
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #hasStarted = false;
  #session: Session | undefined;
  /** Frequent scrapes share one query, so that they cannot load the database with connections. */
  #slotQuery: Promise<Slot | undefined> = Promise.resolve(undefined);
  #slotQueryExpiryMs = 0;

  constructor(context: SourceContext) {
    const { settings, meter, client } = context;
    this.#context = context;
    this.#outbox = new OutboxRelay(settings);
    this.#status = new StatusReport(context);
    client.attach(this);
    meter.onScrape((sample) => this.#measure(sample));
    // An alert on an increase needs the zero before it.
    for (const metric of [SOURCE_METRICS.deadLetters, SOURCE_METRICS.gaps])
      meter.counter(metric, settings.name).add(0);
  }

  /** Calls `onStarted` once the slot exists. @throws SourceError */
  run(onStarted: () => void): Promise<void> {
    this.#running = runSessions(this.#context, {
      signal: this.#stopping.signal,
      outbox: this.#outbox,
      hasStarted: () => this.#hasStarted,
      runSession: () =>
        this.#runSession(() => {
          this.#hasStarted = true;
          onStarted();
        }),
    }).finally(() => {
      this.closed = true;
    });
    return this.#running;
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#running?.catch(() => {});
  }

  async #runSession(onStarted: () => void): Promise<never> {
    const { settings, logger } = this.#context;
    const ending = new AbortController();
    const writer = new Writer(this.#context);
    let status: [string, string] | undefined;
    try {
      const session = await abortable(this.#open(writer, ending.signal, onStarted), this.#stopping.signal);
      this.#session = session;
      logger.info({ slot: settings.slot, lsn: session.store.position?.lsn }, 'The source is active');
      this.#context.onState?.('running');
      onStarted();
      return await abortable(new Pipeline(session, this.#outbox).run(), this.#stopping.signal);
    } catch (error) {
      const fatal = fatalOf(error);
      const { failedTopic } = writer;
      if (this.#stopping.signal.aborted) status = this.#status.take('stopped');
      else if (fatal?.code === 'CLUSTER_REJECTS' && failedTopic && this.#isolates(failedTopic)) {
        this.#rejections.add(failedTopic, fatal.message);
        throw new Error(`the cluster rejected the records of ${failedTopic}: ${fatal.message}`);
      } else if (fatal && !isRecordRejection(error))
        status = this.#status.take('failed', `${fatal.code}: ${fatal.message}`, fatal.advice);
      throw error;
    } finally {
      this.#session = undefined;
      ending.abort();
      await writer.close(status);
    }
  }

  /** True if a rejection of this topic's records concerns only one table. */
  #isolates(topic: string): boolean {
    const isOfTable = this.#session?.tables.all.some(({ settings }) => settings.topic === topic) ?? false;
    return isOfTable && this.#session?.context.settings.onRejectedRow !== 'stop';
  }

  async #open(writer: Writer, signal: AbortSignal, onStarted: () => void): Promise<Session> {
    const { settings, logger } = this.#context;
    const database = await Connection.open(settings, 'queries', signal);
    await this.#check(database);
    const replication = await Connection.open(settings, 'replication', signal);
    // A server that shuts down ends ordinary connections, and then waits until its stream is confirmed or closed.
    // Nothing can be confirmed while the cluster is down.
    database.client.once('error', (error) => replication.client.connection.stream.destroy(error));
    await replication.rows(`SET idle_session_timeout = ${SETUP_TIMEOUT_MS}`);
    for (let polls = 0; !(await tryLock(replication, settings)); polls++) {
      if (polls === 0)
        logger.info({ slot: settings.slot }, 'Another instance is active, so this one waits as a standby');
      this.#status.clear();
      if (polls === 0) this.#context.onState?.('standby');
      if ((await readSlot(database, settings))?.confirmed) onStarted();
      await sleep(nodeTimers, STANDBY_POLL_MS, signal);
    }
    await writer.fence();
    const resumed = await resume(this.#context, writer, database, replication, this.#status);
    const { context, store, from, position } = resumed;
    await writer.createTopics();
    const progress = new SourceProgress(settings.name, position.watermarkMicros);
    writer.stampWith({
      progress,
      isInSnapshot: (topic) => store.get(topic)?.snapshot !== undefined,
      states: () =>
        store.tables.map(({ topic, snapshot, snapshotEndMicros }) => ({
          topic,
          isInSnapshot: snapshot !== undefined,
          snapshotEndMicros,
        })),
    });
    const background =
      settings.tables.length > 0 ? await Connection.open(settings, 'queries', signal) : database;
    const memory = {
      warnings: this.#warnings,
      rejectionOf: (topic: string) => this.#rejections.reasonOf(topic),
    };
    const tables = new CapturedTables(context, database, writer, store, memory);
    const publisher = new Publisher(context, background, tables);
    await tables.poll(!this.#hasStarted);
    // A table without a snapshot must be published before the start is reported. A locked one is retried later.
    for (const change of tables.changes) await publisher.apply(change);
    if (tables.isPollDue) await tables.poll();
    const status = this.#status;
    status.onSession(store.index.gap);
    status.update(tables.all, 0);
    await writer.commitWith([status.take(), ...store.takeChanges()]);
    // Values such as those of `regclass` depend on the path, and must be the same in snapshots and changes.
    // Other roles may own objects in this path, so no SQL may follow on this connection.
    await replication.rows(`SET search_path = ${tables.searchPath}`);
    const stream = new ReplicationStream(replication, settings, from, signal);
    await stream.started;
    // Until now, another client could still advance the slot.
    verifySlot(await readSlot(database, settings), position, settings);
    const confirmations = new Confirmations(context, stream, from, position, signal);
    return {
      context,
      database,
      background,
      stream,
      confirmations,
      from,
      writer,
      tables,
      publisher,
      progress,
      store,
      status,
      signal,
    };
  }

  /** Checks the database before the cluster is needed, and also in an instance that becomes a standby. */
  async #check(database: Connection): Promise<void> {
    const { client, settings, logger } = this.#context;
    let server = await readServer(database, settings);
    checkRole(server);
    // After an upgrade to PostgreSQL 18, the application's writes can fail until the options are corrected.
    if (server.publication?.hasOptions === false && server.publication.isOwned) {
      await setUpPublication(this.#context, database, server);
      server = await readServer(database, settings);
    }
    // Patroni sets this while no standby is up.
    if (mayWaitForSource(server) && server.publication) throw new Error(WILDCARD_STANDBYS);
    if (this.#hasStarted) return;
    const warnings = await preflight(database, server, settings).catch(async (error: unknown) => {
      const hasRun = error instanceof SourceError && (await findTopic(client, settings.stateTopic));
      const store = hasRun && (await StateStore.read(this.#context));
      return store ? preflight(database, server, settings, store.tables) : Promise.reject(error);
    });
    for (const warning of warnings.filter((each) => !this.#warnings.has(each))) {
      logger.warn({}, warning);
      this.#warnings.add(warning);
    }
  }

  /** Uses a connection of its own, because retained WAL matters most while no session works. */
  async #measure(sample: Sample): Promise<void> {
    if (this.closed) return;
    const { settings } = this.#context;
    sample(SOURCE_METRICS.active, this.#session ? 1 : 0, settings.name);
    this.#status.measure(sample);
    this.#session?.confirmations.measure(sample);
    if (nodeClock.monotonicMs() >= this.#slotQueryExpiryMs) {
      this.#slotQueryExpiryMs = Number.POSITIVE_INFINITY;
      this.#slotQuery = withDatabase(settings, (database) => readSlot(database, settings))
        // The session logs an unreachable database.
        .catch(() => undefined)
        .finally(() => {
          this.#slotQueryExpiryMs = nodeClock.monotonicMs() + SLOT_CACHE_MS;
        });
    }
    const query = this.#slotQuery;
    await atMost(nodeTimers, SCRAPE_TIMEOUT_MS, query);
    const slot = await Promise.race([query, undefined]);
    if (!slot) return;
    sample(SOURCE_METRICS.retainedWal, slot.retainedBytes ?? 0, settings.name);
    sample(SOURCE_METRICS.lag, slot.lagBytes ?? 0, settings.name);
  }
}
