import * as z from 'zod';
import { environment } from '../../platform/process/environment.ts';
import { kindOf, peer } from '../kind.ts';
import { Database } from './database.ts';
import { previewLine } from './preview.ts';
import { ending } from './sql-states.ts';
import { connectionsFor } from './ssl-modes.ts';
import { PostgresStore } from './store.ts';
import { identifierFault } from './table.ts';

/** Kept low because hosted databases allow few connections. Each partition uses only one at a time. */
const CONNECTIONS_MAX = 3;
const CONNECT_TIMEOUT_MS = 10_000;
/** This timeout detects connections that were dropped silently. */
const STATEMENT_TIMEOUT_MS = 60_000;

const name = z.string().superRefine((given, context) => {
  const message = identifierFault(given);
  if (message) context.addIssue({ code: 'custom', message });
});
const names = z.array(name).min(1);

const keys = {
  url: z.string().min(1).describe('The database: `postgres://user:password@host:5432/name?sslmode=require`'),
  table: name.optional().describe('The table to write to; defaults to the topic name'),
  schema: name
    .optional()
    .describe('The schema of the table; defaults to the first schema in the search path'),
  mode: z
    .enum(['insert', 'upsert'])
    .default('insert')
    .describe(
      '`insert`: each record is a row, and tombstones are skipped; `upsert`: each key is a row, which a tombstone deletes',
    ),
  primaryKey: names
    .optional()
    .describe('For `upsert`: the columns that identify a row; defaults to the primary key of the table'),
  columns: names.optional().describe('The fields to write; defaults to all fields'),
  valueTypes: z
    .enum(['auto', 'logical', 'legacy'])
    .default('auto')
    .describe(
      'The form of Avro and Protobuf within JSON columns; `auto` is `legacy` only in columns that an earlier release created',
    ),
};

/** The PostgreSQL sink. It commits rows and their offsets in the same transaction. */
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
      // Without an error listener, losing an idle connection would crash the process.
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
