/** One table of a source, which is the unit of failure: its definition, its stored state, and what its topic lacks. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { excerpt } from '../../../values/json.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { TableSettings } from '../settings.ts';
import type { MissingRow, SnapshotProgress, TableState } from '../state.ts';
import type { StateStore } from '../state-store.ts';
import type { SourceContext } from '../writer.ts';
import { type Facts, isRepairable, plan } from './plan.ts';
import { staysHidden, type Table } from './row-key.ts';
import { makesStale, type Problem } from './table-problems.ts';

/** Beyond these, a snapshot replaces the list of missing rows. */
const MISSING_ROWS_MAX = 5_000;
const MISSING_CHARS_MAX = 300_000;
const REASON_CHARS_MAX = 200;
/** A shorter wait for a lock or a row is part of normal operation. */
const PATIENCE_MS = 3_000;

const MANUAL_REPAIR =
  'Correct the cause, if any remains. Then change snapshotVersion, and restart the source.';
const REQUESTED_REPAIR =
  'Change snapshotVersion or set onMigration: snapshot, and restart the source. The snapshot repeats every row, and writes tombstones for the rows that are gone. To keep those, as for an archive, use onMigration: snapshot with onTruncate: skip.';

export type Staleness = Omit<Problem, 'effect'>;

/** PostgreSQL's text never contains a zero byte. */
export const idOf = (key: readonly string[]): string => key.join('\0');

const charsOf = (id: string, { reason = '' }: MissingRow): number => id.length + reason.length + 30;

export class CapturedTable {
  readonly settings: TableSettings;
  /** The last definition with which the table could be captured. */
  table: Table | undefined;
  /** True if `table` was rebuilt from the state, because it was halted before this session. */
  isRecalled = false;
  /** Identifies the definition that `table` was made of. */
  version = '';
  problems: readonly Problem[] = [];
  /** Changes whenever a snapshot starts over. */
  generation = 0;
  /** Rows of `missing` that should be read. A rejected row is tried once per session, as the config may be new. */
  readonly due = new Set<string>();
  readonly #context: SourceContext;
  readonly #store: StateStore;
  readonly #missing = new Map<string, MissingRow>();
  #missingChars = 0;
  #isMissingChanged = false;
  #facts: Facts | undefined;
  #hasBegun: boolean;
  #haltedAtMs: number | undefined;
  #obstacle: { readonly staleness: Staleness; readonly fromMs: number } | undefined;

  constructor(context: SourceContext, store: StateStore, settings: TableSettings) {
    this.#context = context;
    this.#store = store;
    this.settings = settings;
    this.#hasBegun = this.snapshot?.after !== undefined;
    for (const row of this.entry?.missing ?? []) this.#setMissing(row, true);
    this.#isMissingChanged = false;
  }

  get name(): string {
    return this.table?.name ?? `${this.settings.schema}.${this.settings.table}`;
  }

  get entry(): TableState | undefined {
    return this.#store.get(this.settings.topic);
  }

  get snapshot(): SnapshotProgress | undefined {
    return this.entry?.snapshot;
  }

  get missing(): ReadonlyMap<string, MissingRow> {
    return this.#missing;
  }

  get isHalted(): boolean {
    return this.#facts === undefined;
  }

  get haltedForMs(): number {
    return this.#haltedAtMs === undefined ? 0 : nodeClock.monotonicMs() - this.#haltedAtMs;
  }

  get readsSnapshot(): boolean {
    return this.snapshot !== undefined && !this.snapshot.isSweepOnly;
  }

  /** True while a snapshot has yet to read its first row, so that it repairs whatever happens now. */
  get awaitsSnapshot(): boolean {
    return this.readsSnapshot && !this.#hasBegun;
  }

  follow(facts: Facts, version: string): void {
    this.#facts = facts;
    this.#haltedAtMs = undefined;
    this.table = facts.table;
    this.isRecalled = false;
    this.version = version;
    this.problems = facts.problems;
    this.#plan();
  }

  halt(problems: readonly Problem[]): void {
    const { entry } = this;
    const { cause = '', message = '' } = problems.find(({ effect }) => effect === 'halts') ?? {};
    this.#facts = undefined;
    this.#haltedAtMs ??= nodeClock.monotonicMs();
    this.version = '';
    this.problems = problems;
    if (entry && !entry.outdated) this.#store.set({ ...entry, outdated: { cause, message } });
  }

  /** Records that the topic differs from the table, which starts a snapshot as soon as that can help. */
  outdate(cause: string, message: string): void {
    const { entry } = this;
    if (!entry || this.awaitsSnapshot) return;
    if (entry.outdated && (entry.outdated.cause === cause || cause !== 'migration')) return;
    this.#store.set({ ...entry, outdated: { cause, message } });
    this.#plan();
  }

  #plan(): void {
    if (!this.#facts) return;
    const { settings, meter } = this.#context;
    const known = this.entry;
    let entry = plan(known, this.#facts, settings);
    // Such a topic has never equaled its table.
    if (entry.outdated && this.settings.snapshotVersion === 0) {
      const fields = { table: this.name, reason: entry.outdated.message };
      this.#context.logger.warn(
        fields,
        'The topic lacks changes of its table, and snapshotVersion: 0 prevents a repair',
      );
      entry = { ...entry, outdated: undefined };
    }
    if (known?.topicId && !known.shape && !entry.snapshot)
      this.#context.logger.warn(
        { table: this.name },
        'Migrations of this table are detected from now on. If an earlier one has changed its contents, change snapshotVersion',
      );
    if (JSON.stringify(entry) !== JSON.stringify(known)) this.#store.set(entry);
    if (entry.snapshot === known?.snapshot) return;
    this.generation++;
    this.#hasBegun = false;
    this.clearMissing();
    if (entry.snapshot?.reason) meter.counter(SOURCE_METRICS.repairs, settings.name, entry.topic).add();
  }

  begin(staleBelow: number[]): void {
    if (this.snapshot) this.advance({ ...this.snapshot, staleBelow });
    this.#hasBegun = true;
  }

  advance(snapshot: SnapshotProgress): void {
    if (this.entry) this.#store.set({ ...this.entry, snapshot });
  }

  /** Records that the rows of all records before these offsets are gone. A running snapshot deletes them at its end. */
  sweepBelow(staleBelow: number[]): void {
    const snapshot = { ...(this.snapshot ?? { rows: 0, isSweepOnly: true }), isRepeated: true, staleBelow };
    if (this.entry) this.#store.set({ ...this.entry, snapshot, truncatedBelow: staleBelow });
  }

  /** Records that a TRUNCATE has all its tombstones, although the snapshot is not complete. */
  finishTruncate(): void {
    if (this.entry) this.#store.set({ ...this.entry, truncatedBelow: undefined });
  }

  finish(snapshotEndMicros: number): void {
    const { entry, settings } = this;
    if (!entry) return;
    // Only a snapshot that has read the table shows that the backlog has no change from before a migration.
    const settled = this.readsSnapshot && {
      excluded: settings.exclude,
      hidden: entry.hidden?.filter((each) => staysHidden(each, settings)),
      hasOutdatedKeys: undefined,
    };
    this.#store.set({
      ...entry,
      ...settled,
      snapshot: undefined,
      truncatedBelow: undefined,
      snapshotEndMicros,
    });
    if (this.#facts) {
      this.table = { ...this.#facts.table, hidden: this.entry?.hidden ?? [] };
      this.#facts = { ...this.#facts, table: this.table };
    }
    this.#plan();
  }

  /** Records that the topic lacks the current state of a row. Without a `reason`, the row will be read. */
  addMissing(key: string[], reason?: string): void {
    if (this.awaitsSnapshot) return;
    this.#setMissing({ key, reason: reason?.slice(0, REASON_CHARS_MAX) }, reason === undefined);
    if (this.#missing.size <= MISSING_ROWS_MAX && this.#missingChars <= MISSING_CHARS_MAX) return;
    const rejected = this.#rejected();
    const isRejected = rejected.length > this.#missing.size / 2;
    this.clearMissing();
    if (isRejected) this.outdate('rejected-row', `Many rows were rejected: ${rejected[0]?.reason}`);
    else this.outdate('missing-rows', 'More rows must be read from the table than the source can list');
  }

  #setMissing(row: MissingRow, isDue: boolean): void {
    const id = idOf(row.key);
    this.removeMissing(id);
    this.#missing.set(id, row);
    this.#missingChars += charsOf(id, row);
    this.#isMissingChanged = true;
    if (isDue) this.due.add(id);
  }

  removeMissing(id: string): void {
    const row = this.#missing.get(id);
    if (!row) return;
    this.#missing.delete(id);
    this.due.delete(id);
    this.#missingChars -= charsOf(id, row);
    this.#isMissingChanged = true;
  }

  clearMissing(): void {
    for (const id of this.#missing.keys()) this.removeMissing(id);
  }

  #rejected(): MissingRow[] {
    return [...this.#missing.values()].filter(({ reason }) => reason !== undefined);
  }

  /** Hands the missing rows to the store. Call it before each commit. */
  save(): void {
    if (!this.#isMissingChanged || !this.entry) return;
    this.#isMissingChanged = false;
    this.#store.set({
      ...this.entry,
      missing: this.#missing.size > 0 ? [...this.#missing.values()] : undefined,
    });
  }

  /** Records why the table could not be read or published just now. Undefined means that it could. */
  obstruct(staleness: Staleness | undefined, isOrdinary = false): void {
    const isSame = staleness?.cause === this.#obstacle?.staleness.cause;
    const fromMs =
      (isSame && this.#obstacle?.fromMs) || nodeClock.monotonicMs() + (isOrdinary ? PATIENCE_MS : 0);
    this.#obstacle = staleness && { staleness, fromMs };
  }

  /** Returns why the topic does not equal the table, apart from the lag and a first snapshot. */
  get staleness(): Staleness | undefined {
    const { problems, entry, name } = this;
    const problem = problems.find(({ effect }) => effect === 'halts') ?? problems.find(makesStale);
    if (problem) return problem;
    const isWaiting = this.readsSnapshot || this.due.size > 0 || !this.table?.membership;
    if (isWaiting && this.#obstacle && nodeClock.monotonicMs() >= this.#obstacle.fromMs)
      return this.#obstacle.staleness;
    if (entry?.snapshot?.reason)
      return {
        cause: 'repairing',
        message: `The topic differs from ${name}: ${entry.snapshot.reason}`,
        repair: 'A new snapshot is running.',
      };
    if (entry?.outdated)
      return {
        cause: entry.outdated.cause,
        message: `The topic differs from ${name}: ${entry.outdated.message}`,
        repair:
          isRepairable(entry.outdated) && this.settings.onMigration === 'stale'
            ? REQUESTED_REPAIR
            : MANUAL_REPAIR,
      };
    const rejected = this.#missing.size > 0 ? this.#rejected() : [];
    const [first] = rejected;
    return (
      first && {
        cause: 'rejected-row',
        message: `${rejected.length} row(s) of ${name} cannot be written, such as ${excerpt(first.key)}: ${first.reason}`,
        repair: `Update or delete these rows, or correct the config and restart the source. ${this.#context.settings.deadLetterTopic} has them.`,
      }
    );
  }
}
