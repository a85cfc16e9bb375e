/**
 * A connection to PostgreSQL on which values arrive as text, in a form that no server setting changes, and on which
 * unqualified names resolve only to built-in objects.
 */

import type { Client, ClientConfig, Query, QueryArrayConfig } from 'pg';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { announcedPidOf, ClientFactory, disconnect, loadPg } from '../../postgres/client-factory.ts';
import { CATALOG_PATH, stringOf, WITH_CATALOG_PATH } from '../../postgres/names.ts';
import type { Settings } from '../settings.ts';
import type { Tuple } from './pgoutput.ts';
import { isOfPgBouncer, poolerError, sessionsBehind } from './pooler.ts';

/** A query fails if nothing arrives for this long. It would otherwise hang on a silently dropped connection. */
const SILENCE_MS_MAX = 60_000;
/** Tells servers apart, even a standby and its primary. No setting changes this text. */
const SERVER_ID = 'extract(epoch FROM pg_postmaster_start_time())::text';
const NO_REPLICATION = 'does not forward replication connections';

const SESSION_SETTINGS = {
  search_path: CATALOG_PATH,
  client_encoding: 'UTF8',
  DateStyle: 'ISO',
  IntervalStyle: 'iso_8601',
  TimeZone: 'UTC',
  bytea_output: 'hex',
  extra_float_digits: 3,
  // A policy must fail a snapshot instead of hiding rows from it.
  row_security: 'off',
  // A watermark must be flushed to be streamed, and need not wait for a standby.
  synchronous_commit: 'local',
  default_transaction_isolation: 'read committed',
  default_transaction_read_only: 'off',
  statement_timeout: 0,
  // The decoding of a transaction runs in a transaction too.
  transaction_timeout: 0,
  idle_session_timeout: 0,
  // The planner overrates catalog queries, and compiling one would take far longer than running it.
  jit: 'off',
};

type Use = 'queries' | 'replication';

/** What the connections with one signal share. */
interface Session {
  readonly settings: Settings;
  readonly signal: AbortSignal;
  readonly factory: ClientFactory;
  readonly Query: typeof Query;
  serverId?: string | null | undefined;
  /** True once a proxy between the source and PostgreSQL has been found harmless. */
  hasProxy?: boolean;
}

const sessions = new WeakMap<AbortSignal, Session>();

export class Connection {
  readonly client: Client;
  readonly #session: Session;
  #pid: string | null | undefined;

  private constructor(client: Client, session: Session) {
    this.client = client;
    this.#session = session;
    session.signal.addEventListener('abort', this.close);
    if (session.signal.aborted) this.close();
  }

  /**
   * Opens a connection, which closes when `signal` is aborted. All connections with one signal reach one server.
   * @throws SourceError `DATABASE_NOT_READY` for a connection pooler, before any setting is changed
   */
  static async open(settings: Settings, use: Use, signal: AbortSignal): Promise<Connection> {
    const { default: pg } = await loadPg();
    const session = sessions.get(signal) ?? {
      settings,
      signal,
      factory: new ClientFactory(pg.Client, settings),
      Query: pg.Query,
    };
    sessions.set(signal, session);
    const config = use === 'replication' ? { replication: 'database' } : {};
    const connection = await Connection.#connect(session, config).catch((error: unknown) => {
      throw use === 'replication' && isOfPgBouncer(error) ? poolerError(true, NO_REPLICATION) : error;
    });
    try {
      await connection.#checkServer(use);
      await connection.#configure(use);
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  /** The result has the role's own search path until it is configured, so its queries need `WITH_CATALOG_PATH`. */
  static async #connect(session: Session, extra: object = {}): Promise<Connection> {
    const config: ClientConfig = {
      ...extra,
      keepAlive: true,
      keepAliveInitialDelayMillis: session.settings.sessionTimeoutMs,
      types: { getTypeParser: () => (text: unknown) => text },
    };
    return new Connection(await session.factory.connect(config, session.signal), session);
  }

  /** Closes the connection before its signal does. */
  readonly close = (): void => {
    this.#session.signal.removeEventListener('abort', this.close);
    disconnect(this.client);
  };

  /** @throws SourceError `DATABASE_NOT_READY` if a pooler in session mode would not let the source stream */
  async checkReplication(): Promise<void> {
    const { settings, signal, hasProxy } = this.#session;
    if (hasProxy) (await Connection.open(settings, 'replication', signal)).close();
  }

  /** Asks on another connection whether this one's server process is working, and not waiting for its socket. */
  async isBusy(): Promise<boolean> {
    const observer = await Connection.#connect(this.#session);
    const busy = `${WITH_CATALOG_PATH} SELECT FROM pg_stat_activity
      WHERE pid = ${Number(this.#pid)} AND ${SERVER_ID} = ${stringOf(this.#session.serverId ?? '')}
        AND coalesce(wait_event_type, '') NOT IN ('Client', 'Activity')`;
    const rows = await observer.rows(busy).finally(observer.close);
    return rows.length > 0;
  }

  async #checkServer(use: Use): Promise<void> {
    const session = this.#session;
    const [[pid, serverId, type] = []] = await this.rows(
      `${WITH_CATALOG_PATH} SELECT pg_backend_pid(), ${SERVER_ID},
        (SELECT backend_type FROM pg_stat_activity WHERE pid = pg_backend_pid())`,
    );
    this.#pid = pid;
    session.serverId ??= serverId;
    if (serverId !== session.serverId)
      throw new Error('url led to another server than before, or PostgreSQL has restarted');
    session.factory.pin();
    if (Number(pid) === announcedPidOf(this.client)) return;
    // No pooler shares a WAL sender, but some open an ordinary connection instead.
    if (use === 'replication') {
      if (type === 'client backend') throw await this.#poolerError(NO_REPLICATION);
      return;
    }
    const found = session.hasProxy
      ? 'private'
      : await sessionsBehind(this, () => Connection.#connect(session));
    if (found === 'shared')
      throw await this.#poolerError('passes the state of a session on to other clients');
    if (found === 'unknown')
      throw new Error((await this.#poolerError('is too busy to show whether it resets sessions')).message);
    session.hasProxy = true;
  }

  async #poolerError(problem: string): Promise<Error> {
    const isPgBouncer = await Connection.#connect(this.#session, { options: '-c odradek.probe=on' }).then(
      (accepted) => void accepted.close(),
      isOfPgBouncer,
    );
    return poolerError(isPgBouncer ?? false, problem);
  }

  async #configure(use: Use): Promise<void> {
    const { slot, sessionTimeoutMs } = this.#session.settings;
    const settings = {
      ...SESSION_SETTINGS,
      application_name: this.#session.factory.applicationName(slot),
      // The source never queues for a lock for long, and a frozen instance loses those that it holds.
      lock_timeout: use === 'queries' ? 2_000 : 0,
      wal_sender_timeout: sessionTimeoutMs,
      idle_in_transaction_session_timeout: sessionTimeoutMs,
      tcp_user_timeout: use === 'queries' ? sessionTimeoutMs : 0,
    };
    // A replication connection accepts no parameters. Settings that the server's version lacks are skipped.
    await this.rows(`${WITH_CATALOG_PATH}
      SELECT set_config(key, value, false) FROM json_each_text('${JSON.stringify(settings)}')
      WHERE current_setting(key, true) IS NOT NULL`);
  }

  /** Calls `onRow` for each row of a result, without collecting them. */
  each(text: string, values: unknown[], onRow: (row: Tuple) => void): Promise<void> {
    const { stream } = this.client.connection;
    const giveUp = (): void =>
      void stream.destroy(new Error(`PostgreSQL did not respond within ${SILENCE_MS_MAX} ms`));
    let timer = nodeTimers.set(SILENCE_MS_MAX, giveUp);
    const onData = (): void => {
      nodeTimers.clear(timer);
      timer = nodeTimers.set(SILENCE_MS_MAX, giveUp);
    };
    stream.on('data', onData);
    const config: QueryArrayConfig = { text, values, rowMode: 'array' };
    return new Promise<void>((resolve, reject) => {
      this.client.query(
        new this.#session.Query<Tuple>(config)
          .on('row', onRow)
          .on('error', reject)
          .on('end', () => resolve()),
      );
    }).finally(() => {
      stream.off('data', onData);
      nodeTimers.clear(timer);
    });
  }

  async rows(text: string, values: unknown[] = []): Promise<Tuple[]> {
    const rows: Tuple[] = [];
    await this.each(text, values, (row) => rows.push(row));
    return rows;
  }

  /** Returns the first value of a result. */
  async text(query: string, values: unknown[] = []): Promise<string> {
    return (await this.rows(query, values))[0]?.[0] ?? '';
  }

  /** Returns the rows of a catalog query, with the JSON types of their columns. */
  async objects<Row>(query: string, values: unknown[] = []): Promise<Row[]> {
    return JSON.parse(await this.text(`SELECT coalesce(json_agg(q), '[]') FROM (${query}) q`, values));
  }
}

export async function withDatabase<T>(
  settings: Settings,
  work: (database: Connection) => Promise<T>,
): Promise<T> {
  const closing = new AbortController();
  try {
    return await work(await Connection.open(settings, 'queries', closing.signal));
  } finally {
    closing.abort();
  }
}
