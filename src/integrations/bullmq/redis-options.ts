/** Reads what an application's options for Redis mean without Redis: which database it uses, and whether it waits. */

import type { WorkerOptions } from 'bullmq';
import { DEFAULT_PREFIX } from './names.ts';

/** The time for which a call is retried if the application does not want it to wait for a connection. */
const FAIL_FAST_MS = 1_000;

interface RedisOptions {
  readonly host?: string;
  readonly port?: number | string;
  readonly url?: string;
  readonly db?: number | string;
  readonly database?: number;
  readonly enableOfflineQueue?: boolean;
  /** Set if the connection is a client. */
  readonly options?: RedisOptions;
}

type Options = Partial<WorkerOptions>;

function redisOf({ connection }: Options): RedisOptions {
  const given: RedisOptions = Object(connection);
  return given.options ?? given;
}

/** Queues of one name in different databases are different queues, so a database other than 0 joins the prefix. */
export function databasePrefixOf(opts: Options): string {
  const { db, database, url } = redisOf(opts);
  const number = Number(/^\w+:\/\/[^/]*\/(\d+)/.exec(url ?? '')?.[1] ?? db ?? database ?? 0);
  return number > 0 ? `db${number}:` : '';
}

export const inDatabase = (database: string, key: string): string =>
  key.startsWith(database) ? key : database + key;

/** Returns the prefix from which our name of a queue is derived. */
export const prefixOf = (opts: Options): string =>
  inDatabase(databasePrefixOf(opts), `${opts.prefix ?? DEFAULT_PREFIX}`);

/** Returns the Redis server that the options name, if they name one. */
export function serverOf(opts: Options): string | undefined {
  const { host, port = 6379, url } = redisOf(opts);
  return /^\w+:\/\/(?:[^/]*@)?([^/]+)/.exec(url ?? '')?.[1] ?? (host ? `${host}:${port}` : undefined);
}

export const timeoutOf = (opts: Options): number | undefined =>
  redisOf(opts).enableOfflineQueue === false ? FAIL_FAST_MS : undefined;
