/** The reasons for which a record is missing from a result, or may be, with the counter and the warning of each. */

/** The records that are missing from results, or may be. */
export interface RecordCounts {
  /** The records that arrived after one of their windows had closed, or after possible join partners had expired. */
  recordsLate: number;
  /** The records that an operator ignored because of a null key or value. */
  recordsDropped: number;
  /** The records of a stream for which a join or left join found no row in a table or global table. */
  joinMisses: number;
  /** The records that were not in the partition of their key, so that a join could miss them. */
  keysMisplaced: number;
  /** The records whose key a build of 0.1.0 below feature level 16 rounded, so that they miss any state that it stored. */
  keysRounded: number;
  /** The tasks in which a join of two tables has seen rows on both sides, but no match, for 10 s after its start. */
  joinsUnmatched: number;
  /** The columns that are missing from rows of a captured table, because an update omitted them as unchanged. */
  columnsMissing: number;
  /** The captured columns in which equal values may have different texts, such as 1.5 and 1.50. Each task counts a column once. */
  columnsAmbiguous: number;
  /** The times that `keyBy` has given a row of a table the key of another, so that one of them is hidden. */
  keysDuplicated: number;
  /** The rows that were deleted from an output topic, because they stem from before a reset or from another table. */
  rowsSwept: number;
  /** The rows of other writers that were found in an output topic, and left there. Each task counts at most 1,000. */
  rowsForeign: number;
}

export const noRecordCounts = (): RecordCounts => ({
  recordsLate: 0,
  recordsDropped: 0,
  joinMisses: 0,
  keysMisplaced: 0,
  keysRounded: 0,
  joinsUnmatched: 0,
  columnsMissing: 0,
  columnsAmbiguous: 0,
  keysDuplicated: 0,
  rowsSwept: 0,
  rowsForeign: 0,
});

const IGNORED = { counter: 'recordsDropped', warning: 'An operator ignored a record' } as const;

const KINDS = {
  late: {
    counter: 'recordsLate',
    warning:
      'Records arrived too late, so window or join results are incomplete. Raise the option "grace" if a partition is ' +
      'out of order, or idleTimeoutMs if the producer of a partition pauses while others continue',
  },
  'null-key': IGNORED,
  'null-value': IGNORED,
  'misplaced-key': {
    counter: 'keysMisplaced',
    warning:
      'A record is not in the partition that the default partitioner (murmur2) gives its key, so joins can miss it. ' +
      'Call repartition() on the stream',
  },
  'misplaced-row': {
    counter: 'keysMisplaced',
    warning:
      'A row of a table is not in the partition that the default partitioner (murmur2) gives its key, so joins can ' +
      'miss it. If partitions were added, or producers use different partitioners, the results can also contain ' +
      'deleted keys and outdated rows, even with keep.tombstones. Write the current rows to a new topic with the ' +
      'default partitioner, and read that topic instead',
  },
  'moved-row': {
    warning:
      'A row of a table is not in the partition that the default partitioner (murmur2) gives its key. That is harmless ' +
      'if each key has always had the same partition. If partitions were added, or producers use different ' +
      'partitioners, the results can contain deleted keys and outdated rows, even with keep.tombstones. Write the ' +
      'current rows to a new topic, and read that topic instead',
  },
  'rounded-key': {
    warning:
      'A key contains an integer that a build before 1.0.0 rounded when it read JSON. Any state from that build stays ' +
      "under the rounded key, and this key starts without it. To continue that state, set json: { numbers: 'rounded' } " +
      'on the client. To rebuild it under exact keys, stop all instances and run "odradek streams reset"',
    counter: 'keysRounded',
  },
  'no-row': {
    counter: 'joinMisses',
    warning:
      'A join dropped a record, because the table has no row for its key. Use leftJoin to keep such records',
  },
  'duplicate-key': {
    counter: 'keysDuplicated',
    warning:
      'keyBy has given several rows of a table the same key, so only the one with the smallest old key is visible. ' +
      'Include the old key in the new one, or use groupBy',
  },
  'failed-row': {
    counter: 'recordsDropped',
    warning:
      "A function has failed on a stored row of a table, so that row is missing from the results. Set onError to 'stop' " +
      'to see the error. The row returns when the function accepts it',
  },
  'stray-row': {
    counter: 'rowsSwept',
    warning: 'Rows that the table no longer has were deleted from its output topic',
  },
  'foreign-row': {
    counter: 'rowsForeign',
    warning:
      'An output topic has rows of another writer, or of a version without views, and they were left there. If the ' +
      'topic should hold only this table, write it with to(topic, { exclusive: true })',
  },
  'joined-null': { counter: 'joinMisses' },
  'no-match': {
    counter: 'joinsUnmatched',
    warning:
      'A join of two tables has matched no row in this partition. Compare the forms of the keys in leftKey and ' +
      'rightKey, where x is a word and 9 a number: the fields of an object must have the same names and types. ' +
      'Read the topic of a PostgreSQL source with captured()',
  },
  'missing-column': {
    counter: 'columnsMissing',
    warning:
      'A row of a captured table lacks a column, because an update omitted it as unchanged, and no earlier row is ' +
      'known. Set unchangedToast of the source to reread or require',
  },
  'unscaled-column': {
    counter: 'columnsAmbiguous',
    warning:
      'A captured numeric column has no fixed scale, and 1.5 and 1.50 differ as keys. If you group, join or count ' +
      'distinct values by it, pass it through trimScale(), or give the column a scale',
  },
  'caseless-column': {
    counter: 'columnsAmbiguous',
    warning:
      'A captured citext column has capital letters, and keys are case-sensitive. If you group, join or count distinct ' +
      'values by it, call toLowerCase() on it, and change the key of the joined table likewise with keyBy',
  },
  'migrated-stream': {
    warning:
      'The columns of a captured stream have changed. If its source takes a new snapshot, the stream repeats every row, ' +
      'and its aggregates count them twice. Aggregate captured() instead',
  },
  'newer-row': {
    warning:
      "A record is older than the table's first row for its key, so an as-of join does not find that row. If the " +
      "timestamps of the table only say when it was loaded, join with { table: 'loaded' }",
  },
  'unrepeatable-table': {
    warning:
      'The versions of a joined table depend on timing, so a replay can give other results. Call ordered() before ' +
      "the table's aggregate or toTable, or join the stream with each side of a table join in turn. To accept this, " +
      "set { table: 'as-of' }",
  },
  'unordered-change': {
    warning:
      'A table after a change of key has received a deletion, or two values of a row with the same timestamp. These ' +
      'apply in their order of arrival, so a replay can give other results. Call ordered() before toTable()',
  },
} as const;

export type Anomaly = keyof typeof KINDS;

export const ANOMALIES: Readonly<
  Record<Anomaly, { readonly counter?: keyof RecordCounts; readonly warning?: string }>
> = KINDS;
