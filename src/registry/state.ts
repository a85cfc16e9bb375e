/** The records of `_schemas` as a table in memory. Pure: each node folds the same records into the same state. */

import { addTo } from '../client/grouping.ts';
import { type RegistryRecord, registeredSchema } from './records.ts';
import { contextOf, DEFAULT_CONTEXT, type RegisteredSchema } from './schema.ts';

export interface SubjectConfig {
  readonly compatibilityLevel?: string;
  readonly normalize?: boolean;
}

/** The setting for a whole context stands under this subject. */
const ofContext = (context: string) => (context === DEFAULT_CONTEXT ? '' : `:${context}:`);

export class RegistryState {
  /** The versions of each subject in their order. Most lists have one item, and a map or a set of it would take more memory than the schema. */
  readonly #subjects = new Map<string, RegisteredSchema[]>();
  /** All versions that have an id, by context and id. */
  readonly #byId = new Map<string, Map<number, RegisteredSchema[]>>();
  readonly #byGuid = new Map<string, RegisteredSchema[]>();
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
        set(this.#configs, key.subject ?? '', record.value as SubjectConfig | null);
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

  /** The subjects that have any version, deleted ones included, in the order of their names. */
  subjects(): string[] {
    return [...this.#subjects.keys()].sort();
  }

  /** All versions of a subject in their order, deleted ones included. */
  versions(subject: string): readonly RegisteredSchema[] {
    return [...(this.#subjects.get(subject) ?? [])];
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

  contexts(): string[] {
    return [...new Set([DEFAULT_CONTEXT, ...this.#byId.keys()])].sort();
  }

  /** The highest id that was ever given in a context; 0 before the first. */
  lastId(context: string): number {
    return this.#lastIds.get(context) ?? 0;
  }

  lastIds(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#lastIds);
  }

  /** The versions that refer to this one. */
  referrers(subject: string, version: number): RegisteredSchema[] {
    const refers = ({ references }: RegisteredSchema) =>
      references.some((each) => each.subject === subject && each.version === version);
    return [...this.#subjects.values()].flatMap((versions) => versions.filter(refers));
  }

  /** The versions of a subject that a schema refers to, unless that schema is deleted. */
  referencedVersions(subject: string): Set<number> {
    const referenced = new Set<number>();
    for (const versions of this.#subjects.values()) {
      for (const { references, isDeleted } of versions) {
        if (isDeleted) continue;
        for (const each of references) if (each.subject === subject) referenced.add(each.version);
      }
    }
    return referenced;
  }

  /** Returns the config that was set for exactly this subject or context; `null` names the one for all. */
  configSetFor(subject: string | null): SubjectConfig | undefined {
    return this.#configs.get(subject ?? '');
  }

  modeSetFor(subject: string | null): string | undefined {
    return this.#modes.get(subject ?? '');
  }

  /** Returns the config that holds for a subject: its own, else its context's, else that for all. */
  config(subject: string): SubjectConfig {
    return {
      ...this.#configs.get(''),
      ...this.#configs.get(ofContext(contextOf(subject))),
      ...this.#configs.get(subject),
    };
  }

  mode(subject: string): string {
    const modes = [subject, ofContext(contextOf(subject)), ''].map((each) => this.#modes.get(each));
    return modes.find((mode) => mode !== undefined) ?? 'READWRITE';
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
    const behind = earlier.findLastIndex((each) => each.version < version) + 1;
    // A list that is changed in place keeps room for sixteen more.
    const versions = earlier.toSpliced(behind, before ? 1 : 0, ...(next ? [next] : []));
    if (next) {
      addTo(byId, next.id, next);
      addTo(this.#byGuid, next.guid, next);
      this.#raiseLastId(context, next.id);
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
