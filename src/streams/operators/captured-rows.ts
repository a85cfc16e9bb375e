/** Changes the key of a captured table's records from the record key to the primary key. */

import { COLUMNS_HEADER, DELETE_HEADERS, TEXTS_HEADER } from '../../values/column-headers.ts';
import { copy } from '../state/codec.ts';
import { idOfToken } from '../state/keys.ts';
import type { Emit, TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import type { CapturedRow, CapturedSource } from './captured-source.ts';
import { ClaimedRows, type Origin } from './claimed-rows.ts';

/** The origin is the record key, or null if that is the ID of the primary key. A null row is a delete. */
type Change = readonly [origin: Origin, row: CapturedRow['row'] | null, unchanged?: readonly string[]];

const SOURCE_HEADERS = [
  COLUMNS_HEADER,
  TEXTS_HEADER,
  ...DELETE_HEADERS,
  '__debezium.oldkey',
  '__debezium.newkey',
];

/** Reports each ambiguous column once, because no operator can tell which columns a function has used for a key. */
function reportingAmbiguities(context: TaskContext, emit: Emit): Emit {
  const reported = new Set<string>();
  return (key, value, timestamp) => {
    for (const [column, reason] of (value as CapturedRow | null)?.ambiguous ?? []) {
      if (!reported.has(column)) context.host.dropped(reason, context.record.topic, { column });
      reported.add(column);
    }
    emit(key, value, timestamp);
  };
}

/** Receives the decoded records of the source. */
export const capturedRecords: Operator = (context, emit) =>
  withoutSourceHeaders(context, reportingAmbiguities(context, emit));

/** The headers of the source describe its own key and value, so the results must not inherit them. */
const withoutSourceHeaders: Operator = (context, emit) => [
  (key, value, timestamp) => {
    const { record } = context;
    const { topic, partition, offset } = record;
    const headers = record.headers.filter((header) => !SOURCE_HEADERS.includes(header.key));
    context.record = {
      topic,
      partition,
      offset,
      timestamp: record.timestamp,
      key: record.key,
      value: record.value,
      headers,
    };
    emit(key, value, timestamp);
    context.record = record;
  },
];

/** A tombstone has no row, so the store remembers the primary key of each record key that does not show it. */
export function byPrimaryKey(name: string, source: CapturedSource): Operator {
  return (context, emit) => {
    const store = context.store<string>(name);
    return [
      (key, value, timestamp) => {
        const recordKey = key as string;
        const send = (token: string, row: Change[1], unchanged: readonly string[] = []): void => {
          const origin = token === recordKey ? null : recordKey;
          emit(
            token,
            (unchanged.length > 0 ? [origin, row, unchanged] : [origin, row]) satisfies Change,
            timestamp,
          );
        };
        const stored = store.get(recordKey)?.[1];
        const plain = source.idOfPlainKey(recordKey);
        if (value === null) {
          if (stored !== undefined) store.set(recordKey, null);
          return send(stored ?? plain, null);
        }
        const { token, row, unchanged } = value as CapturedRow;
        const id = idOfToken(token);
        if (id !== (stored ?? plain)) {
          // A migration can change the primary key and leave the record key. Of a template, `plain` is no primary key.
          if (stored !== undefined || plain !== recordKey) send(stored ?? plain, null);
          store.set(recordKey, id === plain ? null : [0, id]);
        }
        send(token, row, unchanged);
      },
    ];
  };
}

/** Fills the unchanged columns from the earlier row, and removes those that it lacks. */
function complete(
  context: TaskContext,
  name: string,
  row: CapturedRow['row'],
  unchanged: readonly string[],
  earlier: unknown,
): void {
  for (const column of unchanged) {
    row[column] = (earlier as CapturedRow['row'] | null)?.[column];
    if (row[column] !== undefined) continue;
    delete row[column];
    context.host.dropped('missing-column', name, { column });
  }
}

/** Keeps the rows. One whose record key changes comes from two partitions. */
export function capturedTable(name: string): Operator {
  return (context, emit) => {
    const rows = new ClaimedRows(context, name, emit);
    return [
      (key, change, timestamp) => {
        const [origin, row, unchanged] = change as Change;
        if (row && unchanged) complete(context, name, row, unchanged, rows.valueOf(key as string, origin));
        const newer = rows.claim(key as string, origin, row, timestamp);
        // As in `newestRows`, only as-of joins get a version that arrives after a newer one.
        if (newer && timestamp < newer[0] && context.host.semantics === 2)
          emit(key, row, timestamp, copy(newer[1]), newer[0]);
      },
    ];
  };
}

export const capturedEvents =
  (topic: string): Operator =>
  (context, emit): Emit[] => {
    let lastTypes: string | undefined;
    return [
      (_, value, timestamp) => {
        if (value === null) return;
        const { token, row, unchanged, types } = value as CapturedRow;
        if (lastTypes && types && types !== lastTypes) context.host.dropped('migrated-stream', topic);
        lastTypes = types;
        complete(context, topic, row, unchanged, null);
        emit(token, row, timestamp);
      },
    ];
  };
