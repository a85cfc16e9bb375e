/** Copies the configs and aliases of a registry for `copy-schemas`, and describes the settings that it leaves out. */

import { contextOf, DEFAULT_CONTEXT, GLOBAL_CONTEXT } from '../../schemas/registry/schema.ts';
import { SchemaRegistryError } from '../../schemas/serdes/registry-client.ts';
import { ignoreNotFound, type RemoteRegistry } from './remote-registry.ts';

type Config = Readonly<Record<string, unknown>>;

/** A scope is a subject, a context such as `:.team:`, or the empty string for the whole registry. */
const pathOf = (scope: string): string => scope && `/${encodeURIComponent(scope)}`;

export class SettingsImport {
  readonly #source: RemoteRegistry;
  readonly #target: RemoteRegistry;
  /** The subjects that the target had before the import. */
  readonly #held: ReadonlySet<string>;
  readonly #isDryRun: boolean;
  readonly notCopied: string[] = [];

  constructor(source: RemoteRegistry, target: RemoteRegistry, held: ReadonlySet<string>, isDryRun: boolean) {
    this.#source = source;
    this.#target = target;
    this.#held = held;
    this.#isDryRun = isDryRun;
  }

  /** Copies from the widest scope to the narrowest, so that each keeps inheriting what it does not set. */
  async run(subjects: ReadonlySet<string>): Promise<void> {
    // Not every registry implements these lists, and a large one can time out on them.
    const listed = await this.#source
      .list<string>('/contexts')
      .catch(ignoreNotFound)
      .catch((error: unknown) => this.#report('contexts without subjects', error));
    const contexts = new Set([...(listed ?? []), ...[...subjects].map(contextOf)]);
    contexts.delete(DEFAULT_CONTEXT);
    // No other route lists aliases.
    const schemas = await this.#source
      .list<{ aliases?: string[] }>('/schemas', {
        aliases: 'true',
        deleted: 'true',
        latestOnly: 'true',
        ...(contexts.size > 0 && { subjectPrefix: ':*:' }),
      })
      .catch((error: unknown) => this.#report('any aliases', error));
    const isEmpty = this.#held.size === 0;
    if (contexts.size > 0) await this.#copy(`:${GLOBAL_CONTEXT}:`, isEmpty);
    await this.#copy('', isEmpty);
    for (const context of contexts) await this.#copy(`:${context}:`, false);
    for (const subject of subjects) await this.#copy(subject, !this.#held.has(subject));
    for (const alias of new Set(schemas?.flatMap(({ aliases }) => aliases ?? [])))
      if (!subjects.has(alias)) await this.#copy(alias, false);
  }

  /** A new scope gets the source's effective config. Any other keeps a config that it has in the target. */
  async #copy(scope: string, isNew: boolean): Promise<void> {
    const name = scope || 'the registry';
    const own = `/config${pathOf(scope)}`;
    const effective = `${own}?defaultToGlobal=true`;
    await this.#attempt(`the config of ${name}`, async () => {
      const wanted = await this.#source.find<Config>(isNew ? effective : own);
      if (!wanted) return;
      const present = await this.#target.send<Config>('GET', effective);
      const fields = Object.entries(wanted).filter(
        ([field, value]) => JSON.stringify(value) !== JSON.stringify(present[field] ?? null),
      );
      if (fields.length === 0) return;
      const update = Object.fromEntries(fields);
      const hidesSubject = update.alias && this.#held.has(scope);
      if (!isNew && (hidesSubject || (await this.#target.find(own))))
        this.notCopied.push(`the config ${JSON.stringify(update)} of ${name}: the target keeps its own`);
      else if (!this.#isDryRun) await this.#target.send('PUT', own, update);
    });
    await this.#attempt(`the mode of ${name}`, async () => {
      const { mode = 'READWRITE' } = (await this.#source.find<Config>(`/mode${pathOf(scope)}`)) ?? {};
      if (mode !== 'READWRITE')
        this.notCopied.push(
          `the mode ${mode} of ${name}: set it with "odradek schemas mode" after the last copy`,
        );
    });
  }

  /** Credentials that can read schemas often cannot read settings, which is no reason to copy no schema. */
  async #attempt<T>(what: string, step: () => Promise<T>): Promise<T | undefined> {
    try {
      return await step();
    } catch (error) {
      if (error instanceof SchemaRegistryError && error.isOutage) throw error;
      return this.#report(what, error);
    }
  }

  #report(what: string, error: unknown): undefined {
    if (!(error instanceof SchemaRegistryError)) throw error;
    return void this.notCopied.push(`${what}: ${error.message}`);
  }
}
