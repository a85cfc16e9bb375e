/**
 * The connection pool of a sink. No session state outlives a transaction behind a connection pooler. Statements run
 * with the role's own search path, on which unqualified tables and their triggers rely, so they must qualify all
 * other names (see `names.ts`).
 */

import type { Client } from 'pg';
import type { Logger } from '../../core/platform/ports.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { announcedPidOf, type ClientFactory, disconnect } from './client-factory.ts';
import { EQUALS, operator, WITH_CATALOG_PATH } from './names.ts';
import { faultOf, stateOf } from './sql-states.ts';

/** Hosted databases allow few connections, and each partition uses only one at a time. */
const CONNECTIONS_MAX = 3;
const IDLE_TIMEOUT_MS = 10_000;
/** Without a timeout, a query on a silently dropped connection would hang. */
const QUERY_TIMEOUT_MS = 60_000;
const READ_ONLY = '25006';
/**
 * Behind a pooler, another client may have left a temporary table or type, which would hide any other of its name.
 * A path without a schema stays as it is, because new tables would then be temporary.
 */
const WITH_TEMPORARY_LAST = `SELECT pg_catalog.set_config('search_path',
    pg_catalog.concat(pg_catalog.current_setting('search_path'), ', pg_temp'), true)
  WHERE pg_catalog.pg_my_temp_schema() ${operator('<>')} 0 AND pg_catalog.current_schema() IS NOT NULL;`;

export class Database {
  readonly #factory: ClientFactory;
  readonly #logger: Logger;
  readonly #name: string | undefined;
  readonly #preamble: string;
  readonly #closing = new AbortController();
  /** The idle clients, each with the function that removes it from here. */
  readonly #idle = new Map<Client, () => void>();
  readonly #waiting: (() => void)[] = [];
  #inUse = 0;

  /** `lockTimeoutMs` applies unless the role or the database has a `lock_timeout`. */
  constructor(factory: ClientFactory, logger: Logger, lockTimeoutMs?: number) {
    const withLockTimeout = `SELECT pg_catalog.set_config('lock_timeout', '${lockTimeoutMs}', true)
      WHERE pg_catalog.current_setting('lock_timeout') ${EQUALS} '0';`;
    this.#preamble = WITH_TEMPORARY_LAST + (lockTimeoutMs === undefined ? '' : withLockTimeout);
    this.#factory = factory;
    this.#logger = logger;
    this.#name = factory.applicationName('odradek sink');
  }

  /** Runs statements in one message, which is one transaction, and returns the rows of the last. */
  query<Row>(text: string): Promise<Row[]> {
    return this.#using(
      async (client) => [await client.query(`${this.#preamble} ${text}`)].flat().at(-1)?.rows ?? [],
    );
  }

  /** Runs a query in which unqualified names resolve only to built-in objects. */
  queryCatalog<Row>(text: string): Promise<Row[]> {
    return this.query(`${WITH_CATALOG_PATH} ${text}`);
  }

  /** Runs a `DO` block in a transaction, passing `value` to it through a transaction-local setting. Returns the value that the block leaves in the setting `result`. */
  runBlock(block: string, setting: string, value: string, result?: string): Promise<string | undefined> {
    return this.#using(async (client) => {
      const naming = this.#name ? `; SET LOCAL application_name = '${this.#name}'` : '';
      await client.query(`BEGIN ISOLATION LEVEL READ COMMITTED${naming}; ${this.#preamble}`);
      try {
        await client.query('SELECT pg_catalog.set_config($1, $2, true) IS NULL', [setting, value]);
        // Send the `DO` block and COMMIT in one message. If they were separate and the sink process froze
        // between them, the open transaction would keep its locks and block other writers.
        const reading = result ? `; SELECT pg_catalog.current_setting('${result}') AS result` : '';
        const responses = await client.query(`${block}${reading}; COMMIT`);
        return [responses].flat()[1]?.rows[0]?.result;
      } catch (error) {
        if (isUsableAfter(error)) await client.query('ROLLBACK');
        throw error;
      }
    });
  }

  /** Closes the idle connections. One that is in use closes after its work. */
  async close(): Promise<void> {
    this.#closing.abort(new Error('the sink has closed its connections'));
    this.#closeIdle();
  }

  async #using<T>(work: (client: Client) => Promise<T>): Promise<T> {
    if (this.#inUse < CONNECTIONS_MAX) this.#inUse++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    let client = [...this.#idle.keys()].at(-1);
    try {
      if (client) this.#idle.get(client)?.();
      else {
        client = await this.#factory.connect(
          { query_timeout: QUERY_TIMEOUT_MS, keepAlive: true },
          this.#closing.signal,
        );
        await this.#nameIfDirect(client);
      }
      const result = await work(client);
      this.#release(client);
      return result;
    } catch (error) {
      if (client && isUsableAfter(error)) this.#release(client);
      else if (client) {
        disconnect(client);
        // After a failover, each of the others would fail too, or wait for its own timeout.
        if ([undefined, READ_ONLY].includes(stateOf(error))) this.#closeIdle();
      }
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next) next();
      else this.#inUse--;
    }
  }

  async #nameIfDirect(client: Client): Promise<void> {
    const naming = `SELECT pg_catalog.set_config('application_name', $1, false) WHERE pg_catalog.pg_backend_pid() ${EQUALS} $2`;
    if (this.#name) await client.query(naming, [this.#name, announcedPidOf(client)]);
  }

  #release(client: Client): void {
    const close = (error?: Error): void => {
      if (error) this.#logger.info({ error }, 'PostgreSQL closed an idle connection');
      remove();
      disconnect(client);
    };
    const timer = nodeTimers.set(IDLE_TIMEOUT_MS, close);
    const remove = (): void => {
      nodeTimers.clear(timer);
      this.#idle.delete(client.off('error', close));
    };
    this.#idle.set(client.on('error', close), remove);
    if (this.#closing.signal.aborted) close();
  }

  #closeIdle(): void {
    for (const [client, remove] of this.#idle) {
      remove();
      disconnect(client);
    }
  }
}

const isUsableAfter = (error: unknown): boolean =>
  stateOf(error)?.startsWith('08') === false && faultOf(error) !== 'again';

/** The comment on tables that the sink created. The sink adds columns only to such tables. */
export const SINK_TABLE_COMMENT = 'Made by odradek sink';
/** The comment on tables that follow the columns of a source's table. */
export const COPY_COMMENT = 'Copy made by odradek sink';

export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;
