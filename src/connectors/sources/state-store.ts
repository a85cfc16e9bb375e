/** The state of a source in memory, and the keys of its state topic that the next commit must write. */

import { string } from '../../core/client/serde.ts';
import { DEFAULTS, IMPLIED_REVISION } from './defaults.ts';
import { withDefaults } from './settings.ts';
import {
  afterGap,
  type Index,
  type Position,
  parseIndex,
  parseState,
  parseTable,
  type TableState,
} from './state.ts';
import type { SourceContext } from './writer.ts';

const STATE_KEY = 'state';
const INDEX_KEY = 'tables';
const tableKey = (topic: string): string => `table:${topic}`;

export class StateStore {
  position: Position | undefined;
  #index: Index = { topics: [] };
  #isIndexChanged = true;
  readonly #tables = new Map<string, TableState>();
  /** The topics whose entries have been set or deleted since the last commit. */
  readonly #changed = new Set<string>();

  /** Returns undefined if the source has never committed. @throws SourceError `POSITION_LOST` */
  static async read({
    client,
    settings: { stateTopic },
  }: Pick<SourceContext, 'client' | 'settings'>): Promise<StateStore | undefined> {
    const get = async (key: string): Promise<string | undefined> =>
      (await client.get(stateTopic, key, { value: string }))?.value;
    const text = await get(STATE_KEY);
    if (text === undefined) return undefined;
    const { version, position, tables = [] } = parseState(text, stateTopic);
    const store = new StateStore();
    store.position = position;
    for (const entry of tables) store.set(entry);
    if (version === 1) {
      store.update({ defaults: 1 });
      return store;
    }
    store.#index = parseIndex(await get(INDEX_KEY), stateTopic);
    store.#isIndexChanged = false;
    for (const each of await Promise.all(store.#index.topics.map((topic) => get(tableKey(topic))))) {
      const entry = parseTable(each, stateTopic);
      store.#tables.set(entry.topic, entry);
    }
    return store;
  }

  /** Returns the context in which the source of this state must run. */
  withStoredDefaults<Context extends Pick<SourceContext, 'settings'>>(context: Context): Context {
    const defaults = DEFAULTS[this.#index.defaults ?? IMPLIED_REVISION];
    return { ...context, settings: withDefaults(context.settings.given, defaults) };
  }

  get tables(): TableState[] {
    return [...this.#tables.values()];
  }

  get index(): Index {
    return this.#index;
  }

  get hasChanges(): boolean {
    return this.#isIndexChanged || this.#changed.size > 0;
  }

  get(topic: string): TableState | undefined {
    return this.#tables.get(topic);
  }

  set(entry: TableState): void {
    this.#isIndexChanged ||= !this.#tables.has(entry.topic);
    this.#tables.set(entry.topic, entry);
    this.#changed.add(entry.topic);
  }

  delete(topic: string): void {
    this.#tables.delete(topic);
    this.#isIndexChanged = true;
    this.#changed.add(topic);
  }

  update(changes: Partial<Omit<Index, 'topics'>>): void {
    this.#index = { ...this.#index, ...changes };
    this.#isIndexChanged = true;
  }

  /** Makes every topic require a new snapshot. */
  outdateAll(message: string): void {
    for (const entry of this.tables) this.set(afterGap(entry, message));
  }

  /** Returns the keys to commit. If that commit fails, the store must be discarded. */
  takeChanges(): [key: string, value: string | null][] {
    const entries: [string, string | null][] = [];
    for (const topic of this.#changed) {
      const entry = this.#tables.get(topic);
      entries.push([tableKey(topic), entry ? JSON.stringify(entry) : null]);
    }
    if (this.#isIndexChanged)
      entries.push([INDEX_KEY, JSON.stringify({ ...this.#index, topics: [...this.#tables.keys()] })]);
    this.#changed.clear();
    this.#isIndexChanged = false;
    entries.push([STATE_KEY, JSON.stringify({ version: 2, position: this.position })]);
    return entries;
  }
}
