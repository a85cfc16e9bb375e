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
});

const schema = z.object({
  version: z.literal(1),
  /** Absent until the slot exists, and after a resync. */
  position: z
    .object({
      /** The system identifier of the server, and the name of the database. */
      database: z.string(),
      timeline: z.number(),
      /** Every transaction whose commit record starts before this LSN has been written. */
      lsn,
      /** The part of the next transaction that has been written. The LSN of a row does not identify it. */
      partial: z.object({ commitLsn: lsn, changes: z.number() }).optional(),
      /** The last transaction that has been written, even in part. Without `micros`, only a bound for it is known. */
      last: z.object({ commitLsn: lsn, micros: z.number().optional() }).optional(),
    })
    .optional(),
  /** Every topic that has had a table. If the fingerprint of the table differs, it requires a new snapshot. */
  tables: z.array(
    z.object({
      topic: z.string(),
      topicId: z.string().optional(),
      fingerprint: z.string(),
      /** Includes dropped columns that were excluded, until a snapshot shows that no backlog holds them. */
      excluded: z.array(z.string()).optional(),
      /** Every column that has had a name in `exclude`. A migration may rename it and give its name to another. */
      hidden: z.array(z.object({ name: z.string(), id: z.string() })).optional(),
      /** Another `origin` requires a new snapshot. With another `form`, the same row has another record key. */
      key: z.object({ origin: z.string(), form: z.string() }).optional(),
      /** True from a change of `key.form` until a snapshot has deleted the keys of the earlier form. */
      hasOutdatedKeys: z.boolean().optional(),
      snapshot: snapshot.optional(),
    }),
  ),
});

export type State = z.infer<typeof schema>;
export type Position = NonNullable<State['position']>;
export type SnapshotProgress = z.infer<typeof snapshot>;
export type TableState = State['tables'][number];

/** Returns an entry that matches no table, so that its topic requires a new snapshot. */
export const outdated = ({
  topic,
  excluded,
  hidden,
  key,
  hasOutdatedKeys,
}: Omit<TableState, 'fingerprint'>): TableState => ({
  topic,
  fingerprint: '',
  excluded,
  hidden,
  key,
  hasOutdatedKeys,
});

/** @throws SourceError `POSITION_LOST` */
export function parseState(text: string, topic: string): State {
  try {
    return schema.parse(JSON.parse(text));
  } catch (cause) {
    throw new SourceError(
      'POSITION_LOST',
      `the last record of ${topic} is not a state that this release can read`,
      { cause },
    );
  }
}
