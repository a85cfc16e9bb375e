import * as z from 'zod';
import { environment } from '../../platform/process/environment.ts';
import { kindOf, peer } from '../kind.ts';
import { Database } from './database.ts';
import { previewLine } from './preview.ts';
import { ending } from './sql-states.ts';
import { connectionsFor } from './ssl-modes.ts';
import { PostgresStore } from './store.ts';
import { identifierFault } from './table.ts';

/** Hosted databases allow few connections. A partition uses one at a time, so that more of them would hardly be faster. */
const CONNECTIONS_MAX = 3;
const CONNECT_TIMEOUT_MS = 10_000;
/** A connection that was lost without a word is found by this. */
const STATEMENT_TIMEOUT_MS = 60_000;

const name = z.string().superRefine((given, context) => {
  const message = identifierFault(given);
  if (message) context.addIssue({ code: 'custom', message });
});
const names = z.array(name).min(1);

const keys = {
  url: z.string().min(1).describe('The database: `postgres://user:password@host:5432/name?sslmode=require`'),
  table: name.optional().describe('The table to write to; that with the name of the topic unless set'),
  schema: name.optional().describe('The schema of the table; the first of the search path unless set'),
  mode: z
    .enum(['insert', 'upsert'])
    .default('insert')
    .describe(
      '`insert`: each record is a row, and tombstones are skipped; `upsert`: each key is a row, which a tombstone deletes',
    ),
  primaryKey: names
    .optional()
    .describe(
      'For `upsert`: the columns that tell rows apart; those of the primary key of the table unless set',
    ),
  columns: names.optional().describe('The fields to write; all unless set'),
  valueTypes: z
    .enum(['auto', 'logical', 'legacy'])
    .default('auto')
    .describe(
      'The form of Avro and Protobuf within JSON columns; `auto` is `legacy` only in columns that an earlier release created',
    ),
};

/** Rows in tables of PostgreSQL, whose positions are committed with them. */
export const postgres = kindOf({
  keys,
  acceptsPartialRows: true,
  async open(settings, logger) {
    const { default: pg } = await peer('pg', () => import('pg'));
    const pools = connectionsFor(settings.url, environment()).map((connection) => {
      const pool = new pg.Pool({
        ...connection,
        application_name: 'odradek sink',
        max: CONNECTIONS_MAX,
        connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
        query_timeout: STATEMENT_TIMEOUT_MS,
        keepAlive: true,
      });
      // Without a listener, the loss of an idle connection would end the process.
      return pool.on('error', (error) => logger.info({ error }, 'PostgreSQL closed an idle connection'));
    });
    const store = new PostgresStore(new Database(pools), settings, logger);
    try {
      await store.open();
      return store;
    } catch (error) {
      await store.close();
      return ending(error);
    }
  },
  preview: (settings, records) => records.map((record) => previewLine(record, settings)).join(''),
});
