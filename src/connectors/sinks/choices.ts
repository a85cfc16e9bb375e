/** The keys of a sink that have no safe default, because a log of events and a table require different values. */

import { warnOfDefault } from '../../core/platform/editions.ts';
import { warnOnce } from '../../core/platform/logging/console-logger.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { COLUMNS_HEADER, VIEW_HEADER } from '../../values/column-headers.ts';
import type { SinkConfig } from './config.ts';
import { SinkError } from './errors.ts';
import type { SinkRecord } from './store.ts';

const HISTORY = 'insert for a history of all records, which is what a sink without an edition writes';

/** @throws SinkError `INVALID_CONFIG` if a config lacks a key that the edition requires */
export function checkChoices(config: SinkConfig): void {
  const missing: string[] = [];
  if (config.kind === 'postgres' && !config.mode)
    missing.push(`mode: copy for a captured table, upsert for the current row of each key, or ${HISTORY}`);
  if (config.kind === 'opensearch' || config.kind === 'elasticsearch') {
    if (!config.mode)
      missing.push(
        `mode: upsert for the current document of each key, stream for a data stream, or ${HISTORY}`,
      );
    if (!config.valueTypes && !config.unwrap && [config.keys, config.values].includes('schema'))
      missing.push(
        'valueTypes: logical for a new index, or legacy for one that was written without an edition',
      );
  }
  if (missing.length > 0)
    throw new SinkError('INVALID_CONFIG', `the edition requires ${missing.join('; and ')}`);
}

/** Returns a function that warns if the defaults of a config lose the keys or deletes of a record's table. */
export function tableWarner(
  config: SinkConfig,
  logger: Logger,
): ((record: SinkRecord['source']) => void) | undefined {
  const { kind, group, mode, content } = Object(config);
  if (mode ?? content) return undefined;
  const writesFiles = ['s3', 'gcs', 'hdfs'].includes(kind);
  return ({ topic, value, headers }) => {
    // The PostgreSQL store reports its skipped tombstones itself.
    const isDelete = value === null && kind !== 'postgres';
    if (!isDelete && !headers.some(({ key }) => key === COLUMNS_HEADER || key === VIEW_HEADER)) return;
    if (writesFiles)
      warnOnce(
        logger,
        { group, topic },
        'The files omit the keys and tombstones of a table. Set content to record to keep them, or to value to accept this',
      );
    else
      warnOfDefault(
        logger,
        { group, topic },
        'The sink writes the history of a table instead of its current rows, and skips its deletes',
        'mode',
      );
  };
}
