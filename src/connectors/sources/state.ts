/** The progress of a source. It is stored as JSON, in the same transaction as the records that it describes. */

import * as z from 'zod';
import { SourceError } from './errors.ts';

const lsn = z.string().regex(/^[0-9A-F]{1,8}\/[0-9A-F]{1,8}$/);

const snapshot = z.object({
  rows: z.number(),
  isRepeated: z.boolean(),
  /** The primary key of the last row that was read. */
  after: z.array(z.string()).optional(),
  /** The highest primary key at the start. Later rows arrive as changes. */
  upTo: z.array(z.string()).optional(),
  /** The topic's end offsets at the start. A key without a later record is no longer in the table. */
  staleBelow: z.array(z.number()),
  /**
   * True after a large TRUNCATE, which leaves no row to read, but only keys to delete. A release that does not know
   * the field takes a repeated snapshot, which deletes them too, except with `snapshotVersion: 0`.
   */
  isSweepOnly: z.boolean().optional(),
  /** Why the topic does not equal the table until this snapshot is complete. */
  reason: z.string().optional(),
});

/** What the records of a topic depend on. `postgres/shape.ts` compares it with the catalog. */
const shape = z.object({
  oid: z.number(),
  /** Identifies the table's entry in the publication, and the publication's options. */
  membership: z.string(),
  key: z.object({ kind: z.string(), numbers: z.array(z.number()) }),
  /** The highest column number, including dropped columns. */
  width: z.number(),
  /** The number, name, type and catalog version of each captured column. */
  columns: z.array(z.tuple([z.number(), z.string(), z.string(), z.string()])),
  /** The file of the table or of each partition, and the version of its attachment, by oid. */
  parts: z.record(z.string(), z.tuple([z.number(), z.string()])),
  /** The versions of enum values and composite types, by oid. */
  types: z.record(z.string(), z.string()),
});

/** What encoding a change requires besides the shape, once the catalog no longer has the table. */
const layout = z.object({
  name: z.string(),
  keyConstraint: z.string().nullable(),
  /** The number, name, type and modifier of each replicated column, including excluded ones. */
  columns: z.array(z.tuple([z.number(), z.string(), z.number(), z.number()])),
});

/** If the fingerprint of the table differs, its topic requires a new snapshot. */
const table = z.object({
  topic: z.string(),
  topicId: z.string().optional(),
  fingerprint: z.string(),
  /** The table that the topic last had, and a hash of its config keys that name columns. */
  owner: z.object({ schema: z.string(), table: z.string(), config: z.string() }).optional(),
  /** Includes dropped columns that were excluded, until a snapshot shows that no backlog holds them. */
  excluded: z.array(z.string()).optional(),
  /** Every column that has had a name in `exclude`. A migration may rename it and give its name to another. */
  hidden: z
    .array(
      z.object({
        name: z.string(),
        id: z.string(),
        /** True if the table omitted it under an earlier name, and a pattern matches it now. */
        isInherited: z.boolean().optional(),
      }),
    )
    .optional(),
  /** Another `origin` requires a new snapshot. With another `form`, the same row has another record key. */
  key: z.object({ origin: z.string(), form: z.string() }).optional(),
  /** True from a change of `key.form` until a snapshot has deleted the keys of the earlier form. */
  hasOutdatedKeys: z.boolean().optional(),
  shape: shape.optional(),
  layout: layout.optional(),
  snapshot: snapshot.optional(),
  /** The topic's end offsets at a TRUNCATE whose tombstones are pending. They outlive a snapshot that starts over. */
  truncatedBelow: z.array(z.number()).optional(),
  /** The watermark at the end of the last snapshot. */
  snapshotEndMicros: z.number().optional(),
  /** Why the topic requires a snapshot that has not been started yet. */
  outdated: z.object({ cause: z.string(), message: z.string() }).optional(),
  /** The rows whose current state the topic lacks. A row with a `reason` was rejected; the others will be read. */
  missing: z.array(z.object({ key: z.array(z.string()), reason: z.string().optional() })).optional(),
});

const retention = z.object({
  /** Another id shows that the state was restored or promoted. */
  stateTopicId: z.string(),
  /** Earlier positions that the slot has yet to reach, each with a time by which it was stored. */
  checkpoints: z.array(z.object({ atMs: z.number(), lsn })),
});

const schema = z.object({
  /** Version 2 stores each table under a key of its own, so that a commit writes only what has changed. */
  version: z.literal([1, 2]),
  /** Absent until the slot exists, and after a resync. */
  position: z
    .object({
      /** The system identifier of the server, and the name of the database. */
      database: z.string(),
      timeline: z.number(),
      /** Every transaction whose commit record starts before this LSN has been written. */
      lsn,
      /** The watermark of the topics, in microseconds. Every later transaction gets a later time. */
      watermarkMicros: z.number().optional(),
      /** The part of the next transaction that has been written. The LSN of a row does not identify it. */
      partial: z.object({ commitLsn: lsn, changes: z.number() }).optional(),
      /** The last transaction that has been written, even in part. Without `micros`, only a bound for it is known. */
      last: z.object({ commitLsn: lsn, micros: z.number().optional() }).optional(),
      /** Present with `walRetentionMs`. */
      retention: retention.optional(),
    })
    .optional(),
  tables: z.array(table).optional(),
});

/** The key `tables` of version 2. */
const index = z.object({
  /** Every topic that has had a table. */
  topics: z.array(z.string()),
  /** The revision in `defaults.ts` that applies where the config omits a key. */
  defaults: z.literal([1, 2]).optional(),
  /** The oid of the publication that the position belongs to. */
  publication: z.number().optional(),
  /** True if `--resync` found no state, so that a topic without an entry may hold stale keys. */
  isResynced: z.boolean().optional(),
  gap: z
    .object({
      atMs: z.number(),
      reason: z.string(),
      afterMs: z.number().optional(),
      untilMs: z.number().optional(),
    })
    .optional(),
});

type State = z.infer<typeof schema>;
export type Position = NonNullable<State['position']>;
export type Retention = z.infer<typeof retention>;
export type Checkpoint = Retention['checkpoints'][number];
export type SnapshotProgress = z.infer<typeof snapshot>;
export type TableState = z.infer<typeof table>;
export type Shape = z.infer<typeof shape>;
export type MissingRow = NonNullable<TableState['missing']>[number];
export type Index = z.infer<typeof index>;

/** Returns an entry that matches no table, so that its topic requires a new snapshot. */
export const afterGap = (entry: Omit<TableState, 'fingerprint'>, message: string): TableState => ({
  ...entry,
  fingerprint: '',
  snapshot: undefined,
  missing: undefined,
  outdated: { cause: 'gap', message },
});

/** Each parser throws the SourceError `POSITION_LOST`. */
const parserOf =
  <T>(type: z.ZodType<T>) =>
  (text: string | undefined, topic: string): T => {
    try {
      return type.parse(JSON.parse(text ?? ''));
    } catch (cause) {
      throw new SourceError('POSITION_LOST', `${topic} does not hold a state that this release can read`, {
        cause,
      });
    }
  };

export const parseState = parserOf(schema);
export const parseIndex = parserOf(index);
export const parseTable = parserOf(table);
