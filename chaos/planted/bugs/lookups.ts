import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in lookups by key and in the key index. */
export const LOOKUP_BUGS: readonly PlantedBug[] = [
  {
    name: 'lookup returns a value that a failover truncates',
    row: 'a lookup stops at the high watermark',
    file: 'src/core/storage/replication/key-reader.ts',
    replace: 'log.lastStableOffset : log.highWatermark;',
    by: 'log.lastStableOffset : log.logEndOffset;',
    scenario: 'lookupTruncations',
    seedsMax: 20,
    trips: 'lookup',
  },
  {
    name: 'lookup returns a stale value after a truncation',
    row: 'the records that replace truncated ones are indexed',
    file: 'src/core/storage/log/keys/key-index.ts',
    replace: 'mayStayInMemory, read }, buffer);',
    by: 'mayStayInMemory, read }, generation > 0 ? Object.assign(new buffer.constructor(), { addRecords: () => true }) : buffer);',
    scenario: 'lookupTruncations',
    seedsMax: 10,
  },
  {
    name: 'lookup returns an aborted record from the index',
    row: 'read_committed (KIP-98)',
    file: 'src/core/storage/log/keys/index-search.ts',
    replace: 'if (producerId >= 0 && query.isReadCommitted) {',
    by: 'if (false) {',
    scenario: 'lookups',
    seedsMax: 5,
    trips: 'lookup of an uncommitted record',
  },
  {
    name: 'lookup returns a deleted key',
    row: 'the key index has entries for tombstones',
    file: 'src/core/storage/log/keys/entry-buffer.ts',
    replace: 'if (!cursor.hasKey ||',
    by: 'if (!cursor.hasKey || !cursor.hasValue ||',
    scenario: 'lookups',
    seedsMax: 5,
    trips: 'deleted key returned',
  },
];
