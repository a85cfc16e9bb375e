/** Polls the catalog, and brings the captured tables, their topics and their state in line with it. */

import { asError } from '../../../core/platform/as-error.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { stateOf } from '../../postgres/sql-states.ts';
import { SourceError } from '../errors.ts';
import { fatalOf } from '../failures.ts';
import type { TableSettings } from '../settings.ts';
import { afterGap } from '../state.ts';
import type { StateStore } from '../state-store.ts';
import { matchedSettings, matches, skippedTables } from '../table-names.ts';
import type { SourceContext, Writer } from '../writer.ts';
import { CapturedTable } from './captured-table.ts';
import { readServer, type Server, type Visibility, visibilityOf } from './catalog.ts';
import { searchPathOf } from './chunk-reader.ts';
import type { Connection } from './connection.ts';
import { storedTable } from './last-definition.ts';
import type { Relation } from './pgoutput.ts';
import { mayWaitForSource, WILDCARD_STANDBYS } from './preflight.ts';
import { type PublicationChange, publicationChanges, statementOf } from './publication.ts';
import { inheritedExclusions, type Table, tableOf } from './row-key.ts';
import { attachedParts } from './shape.ts';
import { makesStale, missingTable, type Problem, problemsOf, textOf, withSql } from './table-problems.ts';
import { type Definition, readDefinitions } from './tables.ts';

const POLL_MS_MIN = 1_000;
const POLL_MS_MAX = 10_000;
/** Within those bounds, the polls take at most this share of the time. */
const POLL_SHARE = 0.01;
const TOPICS_AT_ONCE = 32;
/** A migration may take several transactions to replace a required table, and the stream must deliver its last changes. */
const HALT_MS_MAX = 10_000;

/** What outlives a session. */
export interface Memory {
  /** The warnings that have been logged. */
  readonly warnings: Set<string>;
  /** Returns why the cluster has just rejected the records of a topic, if it has. */
  rejectionOf(topic: string): string | undefined;
}

export class CapturedTables {
  /** The changes of the publication that the role may make. */
  changes: readonly PublicationChange[] = [];
  /** Increases whenever a definition changes. */
  version = 0;
  readonly #context: SourceContext;
  readonly #database: Connection;
  readonly #writer: Writer;
  readonly #store: StateStore;
  readonly #memory: Memory;
  readonly #byTopic = new Map<string, CapturedTable>();
  #server: Server | undefined;
  #visible: Visibility | undefined;
  #catalog = '';
  #dueAtMs = 0;
  #costMs = POLL_MS_MIN * POLL_SHARE;

  constructor(
    context: SourceContext,
    database: Connection,
    writer: Writer,
    store: StateStore,
    memory: Memory,
  ) {
    this.#context = context;
    this.#database = database;
    this.#writer = writer;
    this.#store = store;
    this.#memory = memory;
  }

  get all(): CapturedTable[] {
    return [...this.#byTopic.values()];
  }

  /** The transactions that the last poll could see. */
  get visible(): Visibility | undefined {
    return this.#visible;
  }

  get walEnd(): string {
    return this.#server?.walEnd ?? '0/0';
  }

  /** The server's time at the last poll, before it read `walEnd`. */
  get polledMicros(): number {
    return this.#server?.nowMicros ?? 0;
  }

  get searchPath(): string {
    return searchPathOf(this.all.flatMap(({ table }) => table ?? []));
  }

  get hasAllTables(): boolean {
    return this.#server?.publication?.hasAllTables === true;
  }

  get isPollDue(): boolean {
    return nodeClock.monotonicMs() >= this.#dueAtMs;
  }

  requestPoll(): void {
    this.#dueAtMs = 0;
  }

  onApplied(change: PublicationChange): void {
    this.changes = this.changes.filter(({ oid }) => oid !== change.oid);
    // The change may have been undone already, which would leave the catalog as it was.
    this.#catalog = '';
    if (this.changes.length === 0) this.requestPoll();
  }

  /** The backlog may hold changes from before a table was renamed, or dropped and created again. */
  find({ oid, schema, table }: Relation): CapturedTable | undefined {
    const { all } = this;
    const hasOid = (each: CapturedTable): boolean => each.table?.oid === oid;
    const named = all.find(({ settings }) => settings.schema === schema && settings.table === table);
    return named && hasOid(named)
      ? named
      : (all.find((each) => hasOid(each) && !each.isHalted) ?? named ?? all.find(hasOid));
  }

  /** @throws Error if the server requires a new session, whose check names the remedy */
  async verifyServer(): Promise<Server> {
    const server = await readServer(this.#database, this.#context.settings);
    if (!server.publication?.hasOptions || server.publication.oid !== this.#store.index.publication)
      throw new Error('the publication was dropped or altered');
    if (mayWaitForSource(server)) throw new Error(WILDCARD_STANDBYS);
    return server;
  }

  /** With `isStrict`, it throws if the topic of a new table that the config names cannot be created. */
  async poll(isStrict = false): Promise<void> {
    const startMs = nodeClock.monotonicMs();
    const server = await this.verifyServer();
    const definitions = await readDefinitions(this.#database, this.#context.settings);
    const nowMs = nodeClock.monotonicMs();
    const waitsForTopic = this.all.some(({ problems }) => problems.some(({ cause }) => cause === 'topic'));
    // One slow poll may be due to a busy moment.
    this.#costMs = Math.min(nowMs - startMs, 2 * this.#costMs + 1);
    const pauseMs = waitsForTopic ? POLL_MS_MAX : this.#costMs / POLL_SHARE;
    this.#dueAtMs = nowMs + Math.min(Math.max(pauseMs, POLL_MS_MIN), POLL_MS_MAX);
    const isFirst = this.#server === undefined;
    this.#server = server;
    this.#visible = visibilityOf(server.snapshot);
    const catalog = JSON.stringify([definitions, server.publication, server.hasGuard]);
    if (catalog !== this.#catalog || waitsForTopic) {
      this.#catalog = catalog;
      this.version++;
      await this.#apply(this.#withOwnTopics(definitions), server, isStrict);
    }
    this.#checkRequired(isFirst ? 0 : HALT_MS_MAX);
  }

  /** @throws SourceError `DATABASE_NOT_READY` if a required table could not be captured for this long */
  #checkRequired(haltMsMax: number): void {
    const problems = this.all
      .filter(({ settings, haltedForMs }) => settings.isRequired && haltedForMs >= haltMsMax)
      .flatMap(({ problems }) => problems.filter(({ effect }) => effect === 'halts'));
    // A table that lacks only its replica identity halts after the guard has unpublished it, which must stop nothing.
    if (problems.every(({ cause }) => cause === 'replica-identity')) return;
    const message = ['the database is not ready:', ...problems.map(textOf)].join('\n- ');
    throw new SourceError('DATABASE_NOT_READY', message, {
      advice:
        'Correct the tables that the message names, or set onMigration so that the source only reports such a table. Then restart the source. The slot retains WAL until then.',
    });
  }

  /** A pattern can match a table whose default topic the config has given to something else. */
  #withOwnTopics(definitions: readonly Definition[]): Definition[] {
    const { tables, outbox, deadLetterTopic } = this.#context.settings;
    const named = tables.filter(({ isPattern }) => !isPattern).map(({ topic }) => topic);
    const taken = new Set([...named, ...(outbox?.topics ?? []), ...(outbox?.queues ?? []), deadLetterTopic]);
    return definitions.filter(({ name, settings: { isPattern, topic } }) => {
      if (!isPattern || !taken.has(topic)) return true;
      this.warnOnce(
        `${name} is not captured, because ${topic} is in use. List it in tables with another topic.`,
      );
      return false;
    });
  }

  async #apply(definitions: readonly Definition[], server: Server, isStrict: boolean): Promise<void> {
    const { settings } = this.#context;
    const oids = new Set(definitions.map(({ oid }) => oid));
    const entries = this.#store.tables;
    const found = definitions.map((definition) => {
      const { topic } = definition.settings;
      const known = this.#store.get(topic) ?? { topic, fingerprint: '' };
      const hidden = known.shape?.oid === definition.oid ? [] : inheritedExclusions(definition, entries);
      if (hidden.length > 0) this.#store.set({ ...known, hidden });
      const table = tableOf(definition, this.#store.get(topic));
      return {
        table,
        version: JSON.stringify(definition),
        problems: problemsOf(table, oids, server, settings),
      };
    });
    const halts = (problems: readonly Problem[]): boolean =>
      problems.some(({ effect }) => effect === 'halts');
    const topicIds = new Map<Table, string>();
    const usable = found.filter(({ problems }) => !halts(problems));
    for (let at = 0; at < usable.length; at += TOPICS_AT_ONCE)
      await Promise.all(
        usable.slice(at, at + TOPICS_AT_ONCE).map(async ({ table, problems }) => {
          const result = await this.#topicOf(table.settings, isStrict);
          if (typeof result !== 'string') return void problems.push(result);
          topicIds.set(table, result);
          await this.#followPromotion(table.settings.topic, result);
        }),
      );
    const tables = found.map(({ table }) => table);
    const mayChange = ({ verb, oid }: PublicationChange): boolean =>
      server.publication?.isOwned === true &&
      (verb === 'DROP' || tables.some((each) => each.oid === oid && each.isOwned));
    // A table that leaves the publication loses changes, and its return starts a snapshot.
    const kept = new Set([
      ...tables.filter((table) => table.settings.isRequired && topicIds.has(table)).map(({ oid }) => oid),
      ...this.#renamedRequired(tables),
    ]);
    const changes = publicationChanges(server, tables, (table) => !topicIds.has(table)).filter(
      ({ verb, oid }) => verb === 'ADD' || !kept.has(oid),
    );
    const denied = changes.filter((change) => !mayChange(change));
    for (const change of denied.filter(({ verb }) => verb === 'DROP'))
      this.warnOnce(
        withSql(
          `${change.name} must leave the publication. Run this as its owner`,
          statementOf(settings, change),
        ),
      );

    for (const { table, version, problems } of found) {
      const addition = denied.find(({ verb, oid }) => verb === 'ADD' && oid === table.oid);
      if (addition)
        problems.push({
          effect: 'omits',
          cause: 'publication',
          message: `The role ${server.role} may not publish ${table.name}`,
          repair: withSql('Run this as an administrator', statementOf(settings, addition)),
        });
      for (const problem of problems) if (!makesStale(problem)) this.warnOnce(textOf(problem));
      const topicId = topicIds.get(table);
      const empty = topicId === undefined ? undefined : await this.#emptyParts(table);
      const captured = this.#tracked(table.settings);
      if (topicId !== undefined && empty)
        captured.follow(
          { table, topicId, problems, empty, isResynced: this.#store.index.isResynced === true },
          version,
        );
      else captured.halt(problems);
    }
    await this.#applyAbsence(new Set(tables.map((table) => table.settings.topic)));
    const unknown = this.all.filter(({ table }) => !table);
    for (let at = 0; at < unknown.length; at += TOPICS_AT_ONCE)
      await Promise.all(unknown.slice(at, at + TOPICS_AT_ONCE).map((each) => this.#recall(each)));
    this.changes = changes.filter(mayChange);
  }

  /** Lets a table that was halted before this session write its backlog, if it still has its topic. */
  async #recall(captured: CapturedTable): Promise<void> {
    const { entry, settings, problems } = captured;
    const table = entry && storedTable(entry, settings);
    if (!table || problems.some(({ cause }) => cause === 'topic')) return;
    if (!(await this.#writer.watchTopic(settings.topic))) return;
    const topicId = await this.#topicOf(settings, false);
    if (typeof topicId !== 'string') return;
    await this.#followPromotion(settings.topic, topicId);
    if (captured.entry?.topicId !== topicId) return;
    captured.table = table;
    captured.isRecalled = true;
  }

  /** Returns the oids of the required tables whose names no table has now. */
  #renamedRequired(tables: readonly Table[]): number[] {
    return this.all
      .filter(({ settings }) => settings.isRequired && !tables.some((each) => each.settings === settings))
      .flatMap(({ table }) => table?.oid ?? []);
  }

  /** Another topic id would otherwise start a snapshot, which repeats every row. */
  async #followPromotion(topic: string, topicId: string): Promise<void> {
    const known = this.#store.get(topic);
    if (known?.topicId && known.topicId !== topicId && (await this.#writer.continues(topic, known.topicId)))
      this.#store.set({ ...known, topicId });
  }

  #tracked(settings: TableSettings): CapturedTable {
    const captured =
      this.#byTopic.get(settings.topic) ?? new CapturedTable(this.#context, this.#store, settings);
    this.#byTopic.set(settings.topic, captured);
    return captured;
  }

  /** Returns the id of the table's topic, or why it has none. */
  async #topicOf(settings: TableSettings, isStrict: boolean): Promise<string | Problem> {
    const problem = (reason: string): Problem => ({
      effect: 'halts',
      cause: 'topic',
      message: `The cluster rejects the topic ${settings.topic}: ${reason}`,
      repair: 'Correct the ACL or the topic. The source then takes a new snapshot.',
    });
    const rejection = this.#memory.rejectionOf(settings.topic);
    if (rejection !== undefined && settings.isRequired) throw new SourceError('CLUSTER_REJECTS', rejection);
    if (rejection !== undefined) return problem(rejection);
    try {
      return await this.#writer.createTableTopic(settings);
    } catch (error) {
      // A passing failure must not make the source skip the changes of a table that it has captured.
      const isFatal = this.#store.get(settings.topic)?.topicId
        ? !fatalOf(error)
        : isStrict && !settings.isPattern;
      if (isFatal || settings.isRequired) throw error;
      return problem(asError(error).message);
    }
  }

  /** Tools such as pg_partman attach empty tables, which need no snapshot. A locked one may have rows. */
  async #emptyParts(table: Table): Promise<Set<number>> {
    const shape = this.#store.get(table.settings.topic)?.shape;
    const oids = shape ? attachedParts(shape, table).map(({ oid }) => oid) : [];
    if (oids.length === 0) return new Set();
    const rows = await this.#database
      .rows(
        `SET LOCAL lock_timeout = 10; SELECT id FROM unnest('{${oids}}'::oid[]) id WHERE pg_relation_size(id) = 0`,
      )
      .catch((error: unknown) => (stateOf(error) === '55P03' ? [] : Promise.reject(error)));
    return new Set(rows.map(([oid]) => Number(oid)));
  }

  /** Handles the tables that the config selects but the database lacks, and the topics that have no table any more. */
  async #applyAbsence(present: ReadonlySet<string>): Promise<void> {
    const { settings } = this.#context;
    const absent = settings.tables.filter(({ isPattern, topic }) => !isPattern && !present.has(topic));
    for (const entry of this.#store.tables) {
      const { topic, owner } = entry;
      if (present.has(topic) || absent.some((each) => each.topic === topic)) continue;
      const isSelected = owner && !skippedTables(settings).some((each) => matches(each, owner));
      const pattern = isSelected && settings.tables.find((each) => each.isPattern && matches(each, owner));
      const matched = pattern && matchedSettings(settings, pattern, owner);
      if (!matched || matched.topic !== topic) {
        if (entry.fingerprint) this.#store.set(afterGap(entry, 'the table was not captured for a time'));
      } else if (await this.#writer.watchTopic(topic)) absent.push(matched);
      else this.#store.delete(topic);
    }
    for (const each of absent) this.#tracked(each).halt([missingTable(each)]);
    for (const topic of this.#byTopic.keys())
      if (!present.has(topic) && !absent.some((each) => each.topic === topic)) this.#byTopic.delete(topic);
  }

  warnOnce(message: string): void {
    if (!this.#memory.warnings.has(message)) this.#context.logger.warn({}, message);
    this.#memory.warnings.add(message);
  }
}
