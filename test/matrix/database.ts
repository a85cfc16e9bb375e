/** The PostgreSQL database of one cell. It survives every event. */
import pg from 'pg';
import { afterAll, onTestFinished, vi } from 'vitest';
import { Postgres } from '../counterparts/postgres.ts';
import { PATIENCE } from '../patience.ts';

export interface Database {
  readonly url: string;
  readonly pool: pg.Pool;
  /** Returns the first two columns of a query's rows. */
  rows<K, V = never>(query: string): Promise<[K, V][]>;
}

/** The cells of a row share a server, because `initdb` costs more than most cells. */
let server: Postgres | undefined;
let databases = 0;
afterAll(() => server?.stop());

export async function startDatabase(schema: string): Promise<Database> {
  server ??= await Postgres.start();
  const postgres = server;
  const name = `cell${++databases}`;
  await postgres.sql(`CREATE DATABASE ${name}`);
  const url = postgres.url.replace(/postgres$/, name);
  const pool = new pg.Pool({ connectionString: url });
  onTestFinished(async ({ signal }) => {
    await pool.end();
    if (!signal.aborted) return drop(postgres, name);
    // After a timeout, the cell's connectors may still hold the database and its slots.
    server = undefined;
    await postgres.stop();
  });
  await pool.query(schema);
  return {
    url,
    pool,
    rows: async (text) => (await pool.query({ text, rowMode: 'array' })).rows as never,
  };
}

/** Also drops the replication slots, whose names the next cell needs. That fails until the last session has exited. */
async function drop(postgres: Postgres, name: string): Promise<void> {
  await vi.waitFor(() => postgres.sql(`DROP DATABASE IF EXISTS ${name}`), PATIENCE);
}
