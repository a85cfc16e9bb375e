/** Reads committed rows from a backend. `result` turns stored state into the value that the application sees. */

import type { StoreQuery, StoreRow } from '../topology/types.ts';
import type { StoreBackend } from './backend.ts';
import { decodeState } from './codec.ts';
import { INTERNAL_IDS, SHAPE_ID } from './keys.ts';
import type { Row } from './store.ts';
import { slotOf } from './timeline.ts';

type Reader = (backend: StoreBackend, query: StoreQuery) => StoreRow[];
type Result = (state: unknown) => unknown;

/** The rows of a table have no prefix, so the range must skip the internal rows among them. */
function tableRange(backend: StoreBackend, from: string, to: string | undefined, limit: number) {
  const endsBefore = to !== undefined && to <= INTERNAL_IDS.from;
  const rows = backend
    .range(from, endsBefore ? to : INTERNAL_IDS.from, limit + 1)
    .filter(([id]) => id !== SHAPE_ID);
  if (endsBefore || rows.length >= limit) return rows.slice(0, limit);
  return rows.concat(backend.range(from > INTERNAL_IDS.to ? from : INTERNAL_IDS.to, to, limit - rows.length));
}

function rangeOf(backend: StoreBackend, prefix: string, { from = '', to, limit }: StoreQuery) {
  if (prefix === '') return tableRange(backend, from, to, limit);
  const afterPrefix = String.fromCharCode(prefix.charCodeAt(0) + 1);
  return backend.range(prefix + from, to === undefined ? afterPrefix : prefix + to, limit);
}

function rowOf(key: string, text: string, result: Result): StoreRow {
  const [timestamp, state] = decodeState(text) as Row;
  return { key, value: result(state), timestamp };
}

export function keyValueReader(prefix = '', result: Result = (state) => state): Reader {
  return (backend, query) => {
    if (query.key === undefined)
      return rangeOf(backend, prefix, query).map(([id, text]) =>
        rowOf(id.slice(prefix.length), text, result),
      );
    const text = backend.get(prefix + query.key);
    return text === undefined ? [] : [rowOf(query.key, text, result)];
  };
}

export function windowReader(prefix: string, result: Result): Reader {
  return (backend, query) => {
    const wanted = query.key;
    const range =
      wanted === undefined ? query : { from: `${wanted}\0`, to: `${wanted}\x01`, limit: query.limit };
    return rangeOf(backend, prefix, range).flatMap(([id, text]) => {
      const { key, start, end } = slotOf(id);
      return wanted === undefined || key === wanted ? { ...rowOf(key, text, result), start, end } : [];
    });
  };
}
