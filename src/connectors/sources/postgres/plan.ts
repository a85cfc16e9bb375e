/** Decides whether a topic requires a new snapshot. It performs no I/O. */

import type { Settings, TableSettings } from '../settings.ts';
import type { TableState } from '../state.ts';
import { hashOf, hasOtherForm, keyOf } from './key-form.ts';
import { isUnindexed, replicatedColumns, type Table } from './row-key.ts';
import { migrationOf, shapeOf, wasRewritten } from './shape.ts';
import type { Problem } from './table-problems.ts';

/** A new snapshot would only find these again. */
const PERSISTENT_CAUSES = ['rejected-row', 'duplicate-key'];

export const isRepairable = ({ cause }: { cause: string }): boolean => !PERSISTENT_CAUSES.includes(cause);

export interface Facts {
  readonly table: Table;
  readonly topicId: string;
  readonly problems: readonly Problem[];
  /** The oids of attached partitions that are empty. */
  readonly empty: ReadonlySet<number>;
  /** True if the state may lack topics that have records. */
  readonly isResynced: boolean;
}

export const configOf = ({ schema, table, key, exclude, columns, primaryKey }: TableSettings): string =>
  hashOf([schema, table, key, exclude, columns, primaryKey]);

/** Covers the changes that always start a snapshot. It must stay the same for the configs of earlier releases. */
function fingerprintOf({ oid, membership, primaryKey, settings }: Table, { times }: Settings): string {
  const { format, key, exclude, snapshotVersion, columns } = settings;
  const facts = [
    oid,
    membership,
    primaryKey,
    format,
    format === 'debezium' && times,
    key,
    [...exclude].sort(),
    snapshotVersion,
  ];
  return hashOf(columns ? [...facts, [...columns].sort()] : facts);
}

/** Returns the entry of a table that can be captured. A `snapshot` that is not the known one is a new one. */
export function plan(known: TableState | undefined, facts: Facts, settings: Settings): TableState {
  const { table, topicId, problems } = facts;
  const { schema, topic, exclude, snapshotVersion, onMigration, onTruncate } = table.settings;
  const fingerprint = fingerprintOf(table, settings);
  const key = keyOf(table, settings);
  const { origin } = known?.key ?? key;
  const dropped =
    known?.excluded?.filter((name) => !table.columns.some((column) => column.name === name)) ?? [];
  const truncatedBelow = known?.topicId === topicId ? known.truncatedBelow : undefined;
  const entry: TableState = {
    ...known,
    topic,
    topicId,
    fingerprint,
    owner: { schema, table: table.settings.table, config: configOf(table.settings) },
    excluded: [...new Set([...exclude, ...dropped])],
    hidden: table.hidden,
    key,
    truncatedBelow,
    shape: shapeOf(table),
    layout: {
      name: table.name,
      keyConstraint: table.keyConstraint,
      columns: replicatedColumns(table).map(({ number, name, type, modifier }) => [
        number,
        name,
        type,
        modifier,
      ]),
    },
  };
  const migration = known?.shape && migrationOf(known.shape, table, facts.empty);
  const corruption = problems.find(({ effect }) => effect === 'corrupts');
  const lasting = corruption && { cause: corruption.cause, message: corruption.message };
  const outdated = migration ? { cause: 'migration', message: migration } : (known?.outdated ?? lasting);
  const running = known?.snapshot;
  const sweep = running?.isSweepOnly && known?.topicId === topicId ? running : undefined;
  if (snapshotVersion === 0) {
    const pending = truncatedBelow && {
      rows: 0,
      isRepeated: true,
      isSweepOnly: true,
      staleBelow: truncatedBelow,
    };
    return { ...entry, snapshot: sweep ?? pending, outdated, hasOutdatedKeys: undefined };
  }

  const isFirst = !known || (running && !running.isRepeated && !running.reason);
  const restarted = (isRepeated: boolean): TableState => ({
    ...entry,
    snapshot: {
      rows: 0,
      isRepeated,
      staleBelow: [],
      reason: isFirst ? undefined : (outdated?.message ?? running?.reason),
    },
    outdated: lasting,
    missing: undefined,
    hasOutdatedKeys: known?.hasOutdatedKeys || hasOtherForm(known?.key?.form, table, settings) || undefined,
  });
  if (known?.fingerprint !== fingerprint || known.topicId !== topicId || origin !== key.origin)
    return restarted(known !== undefined || facts.isResynced);

  const repairs =
    outdated &&
    onMigration === 'snapshot' &&
    isRepairable(outdated) &&
    // Otherwise, a cause that recurs could keep every snapshot from finishing.
    (outdated.cause === 'migration' || (!running && !corruption));
  // A topic that keeps truncated rows must not lose them in a repair that nobody asked for.
  if (repairs) return restarted(onTruncate === 'delete' || running?.isRepeated === true);
  // A rewrite moves rows to other pages.
  if (running && !sweep && isUnindexed(table) && known.shape && wasRewritten(known.shape, table))
    return { ...restarted(running.isRepeated), outdated };
  return { ...entry, outdated };
}
