/**
 * Notices that a table or its positions are gone, or that the table has records which a restore has lost. To copy a
 * topic again, it sets the positions of all partitions to 0 in one transaction, which the other processes follow.
 *
 * Beside the positions, `odradek_positions` has a *table row* for each sink and topic. Its `topic_id` is
 * `table of TOPIC`, its `partition` is -1, and its `next_offset` is the OID of the table that the positions describe.
 * The row precedes the first commit of the group, so it tells positions that are gone from those that were never needed.
 */

import type { Logger } from '../../../core/platform/ports.ts';
import { continuedEnd } from '../../../core/protocol/recovery/lineage.ts';
import type { Database } from '../../postgres/database.ts';
import { EQUALS, operator, stringOf } from '../../postgres/names.ts';
import { SinkError } from '../errors.ts';
import type { CommonSettings } from '../settings.ts';
import type { CopiedTopic } from '../store.ts';
import { oidOf } from './create-table.ts';
import type { TableSettings } from './table.ts';

const TABLE_ROW = -1;
/** In place of an OID: the table does not exist yet. */
const NO_TABLE = 0;
/** In place of an OID: another topic or sink has found the shared table gone, and may have filled its successor. */
const GONE = -1;

interface Position {
  readonly topicId: string;
  readonly partition: number;
  readonly offset: number;
}

interface Found {
  /** The OID of the table, or `NO_TABLE`. */
  readonly oid: number;
  /** The OID in the table row. It is undefined for a new destination, and for one that release 1.0.0 has written. */
  readonly recorded: number | undefined;
  readonly positions: readonly Position[];
}

/**
 * What the destination has lost. It is `unknown` if the group may never have written, and the rows may be those of others.
 * It is `replaced` if the table's successor has rows, which may be older than the positions.
 */
type Loss = 'table' | 'positions' | 'unknown' | 'replaced';

const WARNINGS = {
  again:
    'The table or its positions are gone, so the sink copies the topic again, as far as retention has kept it',
  latest:
    'The table or its positions are missing. With from: latest, the sink does not copy earlier records again',
  unknown:
    'The group has offsets, but the database has no position. The sink continues at the offsets of the group. If the table lacks earlier records, give the sink a new group, or a new name in a declaration',
  replaced:
    'The table was replaced by one with rows. The sink continues at the positions in odradek_positions. If the table comes from a dump that is older than those, it lacks the records in between. To copy the topic again, drop the table, or replace it with an empty one',
};

interface Names {
  readonly positions: string;
  readonly deferred: string;
  tableOf(topic: string): string;
}

export class Destination {
  readonly #database: Database;
  readonly #settings: CommonSettings & TableSettings;
  readonly #names: Names;
  readonly #logger: Logger;
  /** The last check of each topic, and the table that it has seen. */
  readonly #checked = new Map<string, { readonly copied: CopiedTopic; readonly oid: number }>();

  constructor(database: Database, settings: CommonSettings & TableSettings, names: Names, logger: Logger) {
    this.#database = database;
    this.#settings = settings;
    this.#names = names;
    this.#logger = logger;
  }

  /** Must precede each write. Returns false, after a new check, if the table is not the one that was checked. */
  async confirm(topic: string, oid: number): Promise<boolean> {
    const checked = this.#checked.get(topic);
    if (!checked || checked.oid === oid) return true;
    await this.reconcile(checked.copied);
    return false;
  }

  /**
   * See `Store.reconcile`. Each change requires that no other process has made it, and is followed by a new look.
   * @param seen The position of each partition that this process has read or written before this call
   */
  async reconcile(copied: CopiedTopic, seen: ReadonlyMap<number, number> = new Map()): Promise<number[]> {
    for (;;) {
      const found = await this.#find(copied);
      if (found.recorded !== found.oid) await this.#adopt(copied, found);
      else if (!(await this.#undoLostRecords(copied, found))) {
        this.#checked.set(copied.topic, { copied, oid: found.oid });
        const begun = new Set(found.positions.flatMap(({ partition, offset }) => (offset ? partition : [])));
        const atStart = found.positions.flatMap(({ partition }) => (begun.has(partition) ? [] : partition));
        return [...new Set([...atStart, ...setBackAmong(seen, copied, found)])];
      }
    }
  }

  async #find(copied: CopiedTopic): Promise<Found> {
    const [{ oid, rows }] = await this.#database.query<{ oid: number | null; rows: Position[] | null }>(
      `SELECT ${oidOf(this.#names.tableOf(copied.topic))} AS oid, (SELECT pg_catalog.json_agg(
          pg_catalog.json_build_object('topicId', topic_id, 'partition', partition, 'offset', next_offset))
        FROM ${this.#names.positions} WHERE ${this.#isOfSink([...idsOf(copied), tableRowIdOf(copied)])}) AS rows`,
    );
    return {
      oid: oid ?? NO_TABLE,
      recorded: rows?.find(({ partition }) => partition === TABLE_ROW)?.offset,
      positions: rows?.filter(({ partition }) => partition !== TABLE_ROW) ?? [],
    };
  }

  /** Records the table that has the name now, and starts again if it lacks what the group has read. */
  async #adopt(copied: CopiedTopic, found: Found): Promise<void> {
    const { topic } = copied;
    const { group, mode, from } = this.#settings;
    const table = this.#names.tableOf(topic);
    const loss = await this.#lossOf(copied, found);
    const isGone = loss === 'table' || loss === 'positions';
    const copiesAgain = isGone && from !== 'latest';
    if (copiesAgain && loss === 'positions' && mode === 'insert' && (await this.#mayHaveRows(table, found))) {
      // The rows may be those of a process that has just begun to copy again.
      if ((await this.#find(copied)).recorded !== found.recorded) return;
      throw new SinkError(
        'STORE_REFUSES',
        `the group ${group} has written records of ${topic}, but ${this.#names.positions} has no position, so the sink cannot tell which of them ${table} has. To copy the topic again, name a new table. If the table is complete, run "odradek groups reset-offsets ${group} --shift-by 0"`,
      );
    }
    const { positions } = this.#names;
    const recording =
      found.recorded === undefined
        ? `INSERT INTO ${positions} VALUES (${stringOf(group)}, ${stringOf(tableRowIdOf(copied))}, ${TABLE_ROW}, ${found.oid})
            ON CONFLICT DO NOTHING`
        : `UPDATE ${positions} SET next_offset = ${found.oid}
            WHERE ${this.#isOfSink([tableRowIdOf(copied)])} AND next_offset ${EQUALS} ${found.recorded}`;
    const sharing =
      loss === 'table' && (found.recorded ?? NO_TABLE) > NO_TABLE
        ? `UPDATE ${positions} SET next_offset = ${GONE}
            WHERE partition ${EQUALS} ${TABLE_ROW} AND next_offset ${EQUALS} ${found.recorded};`
        : '';
    const isDone = await this.#ifFound(recording, sharing + (copiesAgain ? this.#rewindSql(copied) : ''));
    if (isDone && loss)
      this.#logger.warn(
        { group, topic, table, lost: loss },
        WARNINGS[isGone ? (copiesAgain ? 'again' : 'latest') : loss],
      );
  }

  async #lossOf(copied: CopiedTopic, found: Found): Promise<Loss | undefined> {
    const { oid, recorded, positions } = found;
    if (recorded === GONE) return 'table';
    if (recorded === undefined && positions.length === 0) {
      if (copied.wasWritten || this.#checked.has(copied.topic)) return 'positions';
      if (!copied.hasProgress) return undefined;
      return (await this.#mayHaveRows(this.#names.tableOf(copied.topic), found)) ? 'unknown' : 'table';
    }
    if (recorded === NO_TABLE || positions.every(({ offset }) => offset === 0)) return undefined;
    if (recorded === undefined) return oid === NO_TABLE ? 'table' : undefined;
    // A dump and its restore, or a migration that copies the rows, also change the OID.
    if (await this.#mayHaveRows(this.#names.tableOf(copied.topic), found)) return 'replaced';
    if (this.#settings.mode !== 'insert') return 'table';
    // A history continues in a new table if the old one was only renamed.
    const former = await this.#database.queryCatalog(`SELECT FROM pg_class WHERE oid = ${recorded}::oid`);
    return former.length > 0 ? undefined : 'table';
  }

  /** A role that may only insert, or that sees only some rows, goes by the size of the table. */
  async #mayHaveRows(table: string, { oid }: Found): Promise<boolean> {
    if (oid === NO_TABLE) return false;
    const [found] = await this.#database.queryCatalog<{ seesAll: boolean; isEmpty: boolean }>(
      `SELECT has_table_privilege(oid, 'select') AND NOT row_security_active(oid) AS "seesAll",
        relkind = 'r' AND pg_relation_size(oid) = 0 AS "isEmpty" FROM pg_class WHERE oid = ${oid}::oid`,
    );
    if (!found?.seesAll) return found?.isEmpty === false;
    return (await this.#database.query(`SELECT FROM ${table} LIMIT 1`)).length > 0;
  }

  /**
   * After a restore or a forced promotion, no record undoes what the lost ones did to their rows. The sink does not know
   * those rows, so it can only start again with an empty table. Returns true if the positions have changed.
   */
  async #undoLostRecords(copied: CopiedTopic, { oid, positions }: Found): Promise<boolean> {
    const { topic, topicId, origins } = copied;
    const { group, mode, from, onLostRecords } = this.#settings;
    const ahead = positions.filter(
      (each) =>
        each.topicId !== topicId &&
        each.offset > (continuedEnd(origins, each.topicId, each.partition) ?? each.offset),
    );
    const [first] = ahead;
    const isChecked = this.#checked.get(topic)?.copied.topicId === topicId;
    if (!first || mode === 'insert' || oid === NO_TABLE || isChecked) return false;
    const table = this.#names.tableOf(topic);
    const wantsRebuild = onLostRecords === 'rebuild';
    if (!wantsRebuild || from === 'latest' || (await copied.mayLackKeys())) {
      const hasContinued = ({ partition }: Position): boolean =>
        positions.some((each) => each.topicId === topicId && each.partition === partition);
      if (!ahead.every(hasContinued))
        this.#logger.warn(
          { group, topic, table, partitions: ahead.map(({ partition }) => partition) },
          `The table is ahead of the restored topic, and keeps the effects of lost records. ${
            wantsRebuild
              ? 'It is not rebuilt, because retention or from: latest could omit rows'
              : 'To replace its rows with those of the topic, set onLostRecords: rebuild'
          }`,
        );
      return false;
    }
    const { deferred } = this.#names;
    const isDone = await this.#ifFound(
      `PERFORM FROM ${this.#names.positions} WHERE ${this.#isOfSink([tableRowIdOf(copied)])} FOR UPDATE;
      PERFORM FROM ${this.#names.positions} WHERE ${this.#isOfSink([first.topicId])}
        AND partition ${EQUALS} ${first.partition} AND next_offset ${operator('>=')} ${first.offset}`,
      `${this.#rewindSql(copied)}
      DELETE FROM ${table};
      IF pg_catalog.has_table_privilege(${oidOf(deferred)}, 'select') THEN
        DELETE FROM ${deferred} WHERE (sink, topic) ${EQUALS} (${stringOf(group)}, ${stringOf(topic)});
      END IF;`,
    );
    if (isDone)
      this.#logger.warn(
        { group, topic, table },
        'The table was ahead of the restored topic, so the sink has emptied it, and copies the topic again',
      );
    return true;
  }

  #rewindSql(copied: CopiedTopic): string {
    const { positions } = this.#names;
    return `UPDATE ${positions} SET next_offset = 0 WHERE ${this.#isOfSink(idsOf(copied))};
      INSERT INTO ${positions} SELECT ${stringOf(this.#settings.group)}, ${stringOf(copied.topicId)}, n, 0
        FROM pg_catalog.generate_series(0, ${copied.partitions - 1}) n ON CONFLICT DO NOTHING;`;
  }

  /** Runs `statements` in the transaction of `condition` if that finds a row, and returns whether it did. */
  async #ifFound(condition: string, statements: string): Promise<boolean> {
    const setting = 'odradek.found';
    const body = `BEGIN ${condition}; IF NOT FOUND THEN RETURN; END IF;
      ${statements} PERFORM pg_catalog.set_config('${setting}', 'yes', true); END`;
    return (await this.#database.runBlock(`DO ${stringOf(body)}`, setting, 'no', setting)) === 'yes';
  }

  #isOfSink(topicIds: readonly string[]): string {
    return `sink ${EQUALS} ${stringOf(this.#settings.group)}
      AND topic_id ${EQUALS} ANY (ARRAY[${topicIds.map(stringOf)}]::pg_catalog.text[])`;
  }
}

/** Returns the partitions whose position has gone back, as it does when the database is restored from a dump. */
function setBackAmong(seen: ReadonlyMap<number, number>, copied: CopiedTopic, found: Found): number[] {
  const own = found.positions.filter(({ topicId }) => topicId === copied.topicId);
  const offsets = new Map(own.map(({ partition, offset }) => [partition, offset]));
  return [...seen].flatMap(([partition, offset]) =>
    (offsets.get(partition) ?? 0) < offset ? partition : [],
  );
}

/** A restored topic has positions under the ids of its origins too. */
const idsOf = ({ topicId, origins }: CopiedTopic): string[] => [
  topicId,
  ...origins.map((origin) => origin.topicId),
];

/** It has the topic's name, because a mirrored topic has another id but keeps the offsets of its groups. */
const tableRowIdOf = ({ topic }: CopiedTopic): string => `table of ${topic}`;
