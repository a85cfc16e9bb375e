/**
 * Finds out, by reading only, whether a proxy gives each client a session of its own. Neon's proxy and PgBouncer
 * in session mode do. In transaction mode, the source's settings and locks would reach other clients.
 */

import { sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { WITH_CATALOG_PATH } from '../../postgres/names.ts';
import { SourceError } from '../errors.ts';
import type { Tuple } from './pgoutput.ts';

const PROBE = 'SELECT pg_catalog.pg_backend_pid() AS odradek_probe';
/** PgBouncer's default `server_reset_query`, or another that resets both settings and advisory locks. */
const RESET = /DISCARD ALL|RESET ALL.*pg_advisory_unlock_all|pg_advisory_unlock_all.*RESET ALL/is;
/** An application can run such a query too, so one sighting proves too little. */
const RESETS_REQUIRED = 3;
const PROBES_MAX = 20;
const POLLS_MAX = 15;
/** The waits grow by this step, and add up to 2.1 s. */
const POLL_STEP_MS = 20;

/** `unknown` means that other clients always took the probe's server connection before it was inspected. */
type Sessions = 'private' | 'shared' | 'unknown';

interface Connection {
  rows(text: string): Promise<Tuple[]>;
  text(query: string): Promise<string>;
  close(): void;
}

interface Backend {
  readonly query: string;
  readonly startedAt: number;
}

/** Opens and closes other connections, and watches from `own` what becomes of their server processes. */
export async function sessionsBehind(own: Connection, connect: () => Promise<Connection>): Promise<Sessions> {
  const [[ownPid, now] = []] = await own.rows(
    `${WITH_CATALOG_PATH} SELECT pg_backend_pid(), extract(epoch FROM now())`,
  );
  const inspect = async (pid: string): Promise<Backend | 'gone' | 'shared'> => {
    const [[observer, found, query, startedAt] = []] = await own.rows(
      `${WITH_CATALOG_PATH} SELECT pg_backend_pid(), pid, query, extract(epoch FROM backend_start)
      FROM (SELECT) one LEFT JOIN pg_stat_activity ON pid = ${Number(pid)}`,
    );
    if (observer !== ownPid || pid === ownPid) return 'shared';
    return found ? { query: query ?? '', startedAt: Number(startedAt) } : 'gone';
  };
  for (let probes = 0, resets = 0; probes < PROBES_MAX; probes++) {
    const other = await connect();
    let pid: string;
    let before: Awaited<ReturnType<typeof inspect>>;
    try {
      pid = await other.text(PROBE);
      before = await inspect(pid);
    } finally {
      other.close();
    }
    // The query is hidden without `track_activities`, or if the role has switched to another.
    if (typeof before === 'string' || ![PROBE, '', '<insufficient privilege>'].includes(before.query))
      return 'shared';
    let after = await inspect(pid);
    for (let polls = 0; typeof after !== 'string' && after.query === before.query; polls++) {
      if (polls === POLLS_MAX) return 'shared';
      await sleep(nodeTimers, polls * POLL_STEP_MS);
      after = await inspect(pid);
    }
    if (after === 'shared') return after;
    // The process began and ended with its client, so there is no pool.
    if (after === 'gone' && before.startedAt > Number(now)) return 'private';
    if ((after === 'gone' || RESET.test(after.query)) && ++resets === RESETS_REQUIRED) return 'private';
  }
  return 'unknown';
}

/** True for the error with which PgBouncer rejects a startup parameter, before it authenticates the client. */
export const isOfPgBouncer = (error: unknown): boolean =>
  error instanceof Error && error.message.includes('unsupported startup parameter');

export function poolerError(isPgBouncer: boolean, problem: string): SourceError {
  const pooler = isPgBouncer ? 'the connection pooler PgBouncer' : 'a connection pooler';
  return new SourceError('DATABASE_NOT_READY', `url leads to ${pooler}, which ${problem}`, {
    advice:
      "Set url to the host and port of PostgreSQL itself, or to the provider's direct endpoint, so that the source connects directly. The application can keep using the pooler.",
  });
}
