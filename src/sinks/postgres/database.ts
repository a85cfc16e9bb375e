/** The connections to PostgreSQL. Nothing outlives a transaction in their sessions, so a connection pooler may be in between. */

import type { Pool, PoolClient } from 'pg';
import { asError } from '../../platform/as-error.ts';
import { faultOf, stateOf } from './sql-states.ts';

export class Database {
  /** One for each way to connect that `sslmode` allows. The last that worked is first. */
  #pools: readonly Pool[];

  constructor(pools: readonly Pool[]) {
    this.#pools = pools;
  }

  query<Row>(text: string, values: unknown[] = []): Promise<Row[]> {
    return this.#using(async (client) => (await client.query(text, values)).rows);
  }

  /** Runs a `DO` block in a transaction in which a setting has this value. */
  runBlock(block: string, setting: string, value: string): Promise<void> {
    return this.#using(async (client) => {
      await client.query('BEGIN ISOLATION LEVEL READ COMMITTED');
      try {
        await client.query('SELECT set_config($1, $2, true) IS NULL', [setting, value]);
        // One message, so that a process that freezes holds no lock.
        await client.query(`${block}; COMMIT`);
      } catch (error) {
        if (isUsableAfter(error)) await client.query('ROLLBACK');
        throw error;
      }
    });
  }

  async close(): Promise<void> {
    await Promise.all(this.#pools.map((pool) => pool.end()));
  }

  async #using<T>(work: (client: PoolClient) => Promise<T>): Promise<T> {
    const client = await this.#connect();
    // The query fails too. Without a listener, the event would end the process.
    const ignore = (): void => {};
    client.on('error', ignore);
    let isBroken = false;
    try {
      return await work(client);
    } catch (error) {
      isBroken = !isUsableAfter(error);
      throw error;
    } finally {
      client.release(isBroken);
      client.off('error', ignore);
    }
  }

  async #connect(): Promise<PoolClient> {
    const failures: unknown[] = [];
    for (const pool of this.#pools) {
      try {
        const client = await pool.connect();
        this.#pools = [pool, ...this.#pools.filter((other) => other !== pool)];
        return client;
      } catch (error) {
        // An outage says nothing about TLS.
        if (faultOf(error) === 'again') throw error;
        failures.push(error);
      }
    }
    // A wrong password says more than that the other way is not offered.
    throw (
      failures.find((error) => !/does not support SSL|pg_hba/.test(asError(error).message)) ?? failures.at(-1)
    );
  }
}

const isUsableAfter = (error: unknown): boolean => stateOf(error) !== undefined && faultOf(error) !== 'again';
