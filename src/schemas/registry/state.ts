/**
 * The in-memory view of `_schemas`. It is deterministic: nodes that apply the same records have the same
 * state.
 */

import { addTo } from '../../core/client/grouping.ts';
import { type SubjectConfig, storedConfig } from './config.ts';
import type { SchemaType } from './formats/format.ts';
import { spend } from './formats/work-budget.ts';
import { type RegistryRecord, registeredSchema } from './records.ts';
import {
  contextOf,
  DEFAULT_CONTEXT,
  GLOBAL_CONTEXT,
  inContext,
  LATEST,
  type RegisteredSchema,
  type SchemaReference,
} from './schema.ts';

/**
 * Returns the scopes whose config and mode apply to a subject, from the least specific (global) to the most
 * specific (the subject itself).
 */
const scopesOf = (subject: string): string[] =>
  contextOf(subject) === GLOBAL_CONTEXT
    ? [subject]
    : [inContext(GLOBAL_CONTEXT, ''), '', inContext(contextOf(subject), ''), subject];

/** Stands in `lastIds` for the contexts that have no schema yet. No context has this name. */
const NEW_CONTEXTS = '*';

export class RegistryState {
  /**
   * The versions of each subject, in ascending order. They are kept in an array, because most subjects have
   * only one version, and a Map per subject would use more memory than the schema itself.
   */
  readonly #subjects = new Map<string, RegisteredSchema[]>();
  /** Versions indexed by context and schema id. */
  readonly #byId = new Map<string, Map<number, RegisteredSchema[]>>();
  readonly #byGuid = new Map<string, RegisteredSchema[]>();
  /**
   * Caches the ids and GUIDs of each array in `#subjects`. A change replaces the array, which invalidates the
   * entry.
   */
  readonly #idsOf = new WeakMap<readonly RegisteredSchema[], ReadonlySet<number | string>>();
  readonly #types = new Set<SchemaType>();
  readonly #lastIds = new Map<string, number>();
  readonly #configs = new Map<string, SubjectConfig>();
  readonly #modes = new Map<string, string>();

  apply(record: RegistryRecord): void {
    const { key } = record;
    switch (key.keytype) {
      case 'SCHEMA':
        this.#put(key, record.value ? registeredSchema(key, record.value as never) : undefined);
        return;
      case 'CONFIG':
        set(this.#configs, key.subject ?? '', record.value ? storedConfig(record.value) : null);
        return;
      case 'MODE':
        set(this.#modes, key.subject ?? '', (record.value as { mode: string } | null)?.mode);
        return;
      case 'DELETE_SUBJECT': {
        const upTo = (record.value as { version: number } | null)?.version ?? 0;
        for (const each of this.versions(key.subject))
          if (each.version <= upTo) this.#put(each, { ...each, isDeleted: true });
        return;
      }
      case 'CLEAR_SUBJECT':
        for (const each of this.versions(key.subject)) if (each.isDeleted) this.#put(each, undefined);
        return;
      case 'NOOP':
        for (const [context, id] of Object.entries(lastIdsIn(record.value))) this.#raiseLastId(context, id);
    }
  }

  /** Returns all subjects in sorted order, including soft-deleted ones. */
  subjects(): string[] {
    return [...this.#subjects.keys()].sort();
  }

  /** Returns all versions of a subject in ascending order, including soft-deleted ones. */
  versions(subject: string): readonly RegisteredSchema[] {
    return [...(this.#subjects.get(subject) ?? [])];
  }

  liveVersions(subject: string): readonly RegisteredSchema[] {
    return this.#subjects.get(subject)?.filter(({ isDeleted }) => !isDeleted) ?? [];
  }

  /**
   * Returns the subject name qualified with its schema context. Earlier releases did not strip the default
   * context prefix from `:.:name`, so a subject stored in that form keeps its name.
   */
  qualify(context: string, name: string): string {
    return name.startsWith(':.:') && this.#subjects.has(name) ? name : inContext(context, name);
  }

  /**
   * Returns the context-qualified name of a subject or, if the subject is an alias, of its target. Only one
   * level of aliases is followed.
   */
  resolve(context: string, name: string): string {
    const subject = this.qualify(context, name);
    const alias = this.#configs.get(subject)?.alias;
    return alias ? this.qualify(contextOf(subject), alias) : subject;
  }

  /** Returns each alias with its target subject. */
  aliases(): (readonly [alias: string, subject: string])[] {
    const names = [...this.#configs].filter(([, { alias }]) => alias).map(([name]) => name);
    return names.sort().map((name) => [name, this.resolve(DEFAULT_CONTEXT, name)]);
  }

  version(subject: string, version: number): RegisteredSchema | undefined {
    return this.#subjects.get(subject)?.find((each) => each.version === version);
  }

  /** The versions that have this id in a context. */
  withId(context: string, id: number): readonly RegisteredSchema[] {
    return [...(this.#byId.get(context)?.get(id) ?? [])];
  }

  withGuid(guid: string): readonly RegisteredSchema[] {
    return [...(this.#byGuid.get(guid) ?? [])];
  }

  /**
   * Returns any one version that has the given GUID (a string), or the given schema id (a number) in the
   * default context.
   */
  anyWith(id: number | string): RegisteredSchema | undefined {
    return (typeof id === 'string' ? this.#byGuid.get(id) : this.#byId.get(DEFAULT_CONTEXT)?.get(id))?.[0];
  }

  /**
   * True if a version of the subject has this id or GUID. Runs in constant time, because it is called for
   * every produced batch.
   */
  hasSchema(subject: string, id: number | string): boolean {
    const versions = this.#subjects.get(subject);
    if (!versions) return false;
    const ids = this.#idsOf.get(versions) ?? new Set(versions.flatMap((each) => [each.id, each.guid]));
    this.#idsOf.set(versions, ids);
    return ids.has(id);
  }

  /** Returns the formats of the schemas read so far. */
  types(): SchemaType[] {
    return [...this.#types];
  }

  contexts(): string[] {
    return [...new Set([DEFAULT_CONTEXT, ...this.#byId.keys()])].sort();
  }

  /** The highest id ever assigned in a context, or 0 if there is none. */
  lastId(context: string): number {
    return this.#lastIds.get(context) ?? this.#lastIds.get(NEW_CONTEXTS) ?? 0;
  }

  lastIds(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#lastIds);
  }

  /** Returns the `lastIds` that leave `count` ids unused in every context. */
  lastIdsAfter(count: number): Readonly<Record<string, number>> {
    const contexts = [NEW_CONTEXTS, ...this.#lastIds.keys()];
    return Object.fromEntries(contexts.map((context) => [context, this.lastId(context) + count]));
  }

  /** Resolves a reference. An unqualified subject is looked up in the context of the referrer. */
  referenceTarget(referrer: string, { subject, version }: SchemaReference): RegisteredSchema | undefined {
    const versions = this.#subjects.get(this.qualify(contextOf(referrer), subject));
    spend((versions?.length ?? 0) / 16);
    return versions?.findLast((each) => (version === LATEST ? !each.isDeleted : each.version === version));
  }

  /** Returns all references to any version of a subject, including references from soft-deleted schemas. */
  referencesTo(subject: string): { readonly from: RegisteredSchema; readonly to: RegisteredSchema }[] {
    const targets = new Map(this.versions(subject).map((each) => [each.version, each]));
    const latest = this.liveVersions(subject).at(-1);
    return [...this.#subjects.values()].flat().flatMap((from) =>
      from.references.flatMap((reference) => {
        if (this.qualify(contextOf(from.subject), reference.subject) !== subject) return [];
        const to = reference.version === LATEST ? latest : targets.get(reference.version);
        return to ? [{ from, to }] : [];
      }),
    );
  }

  /**
   * Returns the config set on this subject or context, without inheritance. `null` selects the registry's
   * config.
   */
  configSetFor(subject: string | null): SubjectConfig | undefined {
    return this.#configs.get(subject ?? '');
  }

  modeSetFor(subject: string | null): string | undefined {
    return this.#modes.get(subject ?? '');
  }

  /**
   * Returns the effective config of a subject. Each field comes from the most specific scope that sets it:
   * the subject, its context, or the registry.
   */
  config(subject: string): SubjectConfig {
    const configs = scopesOf(subject).map((scope) => this.#configs.get(scope));
    const { alias: _, ...inherited }: SubjectConfig = Object.assign({}, ...configs);
    return { ...inherited, ...this.#configs.get(subject) };
  }

  /**
   * Returns the effective mode of a subject. The most specific scope that sets a mode wins, unless any scope
   * is set to READONLY_OVERRIDE.
   */
  mode(subject: string): string {
    const modes = scopesOf(subject).flatMap((scope) => this.#modes.get(scope) ?? []);
    return modes.find((mode) => mode === 'READONLY_OVERRIDE') ?? modes.at(-1) ?? 'READWRITE';
  }

  #put({ subject, version }: { subject: string; version: number }, next: RegisteredSchema | undefined): void {
    const earlier = this.#subjects.get(subject) ?? [];
    const before = this.version(subject, version);
    const context = contextOf(subject);
    const byId = this.#byId.get(context) ?? new Map<number, RegisteredSchema[]>();
    if (before) {
      removeFrom(byId, before.id, before);
      removeFrom(this.#byGuid, before.guid, before);
    }
    const index = earlier.findLastIndex((each) => each.version < version) + 1;
    // Build a new array of the exact size, to save memory. Growing the existing array would make V8 reserve
    // 16 spare slots for each subject.
    const versions = earlier.toSpliced(index, before ? 1 : 0, ...(next ? [next] : []));
    if (next) {
      addTo(byId, next.id, next);
      addTo(this.#byGuid, next.guid, next);
      this.#raiseLastId(context, next.id);
      this.#types.add(next.type);
    }
    this.#byId.set(context, byId);
    if (versions.length > 0) this.#subjects.set(subject, versions);
    else this.#subjects.delete(subject);
  }

  #raiseLastId(context: string, id: number): void {
    this.#lastIds.set(context, Math.max(this.lastId(context), id));
  }
}

function lastIdsIn(value: unknown): Record<string, number> {
  return (value as { lastIds?: Record<string, number> | null } | null)?.lastIds ?? {};
}

function set<T>(map: Map<string, T>, key: string, value: T | null | undefined): void {
  if (value == null) map.delete(key);
  else map.set(key, value);
}

function removeFrom<K, T>(lists: Map<K, T[]>, key: K, item: T): void {
  const items = lists.get(key) ?? [];
  items.splice(items.indexOf(item), 1);
  if (items.length === 0) lists.delete(key);
}
