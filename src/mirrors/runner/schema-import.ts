/** Copies schemas with their ids through the HTTP API, for registries whose `_schemas` a mirror cannot copy. */

import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { contextOf, DEFAULT_CONTEXT, inContext } from '../../schemas/registry/schema.ts';
import { SchemaRegistryError, type SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import { MirrorError } from './remote-cluster.ts';
import { ignoreNotFound, type RemoteRegistry } from './remote-registry.ts';
import { SettingsImport } from './schema-settings.ts';
import { compareSchemas, conflictText, idsOf, listOf } from './schemas.ts';

export interface ListedSchema extends SchemaVersion {
  readonly isDeleted: boolean;
}

export interface SchemaImport {
  /** The versions that the target lacked. */
  readonly copied: { readonly subject: string; readonly version: number; readonly id: number }[];
  /** The number of versions that it already had. */
  readonly present: number;
  /** Describes what the target still lacks. */
  readonly notCopied: string[];
}

const CONCURRENCY = 4;
const ID_PROBES_MAX = 100;
const WITH_DELETED = { deleted: 'true' };

const placeOf = ({ subject, version }: Pick<SchemaVersion, 'subject' | 'version'>) => `${version} ${subject}`;
const pathOf = (subject: string): string => `/subjects/${encodeURIComponent(subject)}`;

/**
 * Returns all versions in the order of their ids. Records can still have the id of a soft-deleted one.
 * @param onHidden is called for a subject that has become an alias, whose own versions the API no longer returns
 */
export async function readRegistry(
  registry: RemoteRegistry,
  onHidden?: (subject: string) => void,
): Promise<ListedSchema[]> {
  const found: ListedSchema[] = [];
  const subjects = new Set(await registry.list<string>('/subjects', WITH_DELETED));
  await forEachConcurrently([...subjects], CONCURRENCY, async (subject) => {
    const path = `${pathOf(subject)}/versions`;
    const versions = await registry.list<number>(path, WITH_DELETED);
    const live = await registry.list<number>(path).catch(ignoreNotFound);
    for (const version of versions) {
      const schema = await registry.send<SchemaVersion>('GET', `${path}/${version}?deleted=true`);
      const resolved = inContext(contextOf(subject), schema.subject);
      if (resolved !== subject && subjects.has(resolved)) return onHidden?.(subject);
      found.push({ ...schema, subject, isDeleted: !live?.includes(version) });
    }
  });
  return found.sort((a, b) => a.id - b.id || (placeOf(a) < placeOf(b) ? -1 : 1));
}

/** Asks for the ids next to the listed ones, since a registry that has no pages may have capped its lists. */
async function rejectCappedLists(source: RemoteRegistry, listed: readonly ListedSchema[]): Promise<void> {
  const ids = new Set(
    listed.flatMap(({ id, subject }) => (contextOf(subject) === DEFAULT_CONTEXT ? id : [])),
  );
  const neighbors = new Set(
    [...ids].flatMap((id) => [id - 1, id + 1]).filter((id) => id > 0 && !ids.has(id)),
  );
  const unlisted: string[] = [];
  let failure: SchemaRegistryError | undefined;
  // Some registries still serve the schema of a permanently deleted version, but name no subject for it.
  for (const id of [...neighbors].slice(-ID_PROBES_MAX)) {
    try {
      if ((await source.find<unknown[]>(`/schemas/ids/${id}/versions`))?.length) unlisted.push(`${id}`);
    } catch (error) {
      if (!(error instanceof SchemaRegistryError)) throw error;
      failure = error;
      // A denial concerns one subject. An outage would repeat, each time with its retries.
      if (error.isOutage) break;
    }
  }
  if (unlisted.length > 0)
    throw new MirrorError(
      `nothing was copied, because the source's lists have no pages, and lack at least the schemas ${listOf(unlisted)}; raise its limit on the size of lists, or try again if these schemas are new`,
    );
  if (failure) throw failure;
}

/**
 * Adds the versions that the target lacks, and can be repeated. It leaves the target in IMPORT mode, in which it
 * issues no id that the source may issue too.
 * @throws MirrorError before any change, if an id or a version names another schema in the target
 */
export async function importSchemas(
  source: RemoteRegistry,
  target: RemoteRegistry,
  isDryRun = false,
): Promise<SchemaImport> {
  const notCopied: string[] = [];
  const [originals, own] = await Promise.all([
    readRegistry(source, (subject) =>
      notCopied.push(
        `the versions of ${subject}: its alias hides them; remove the alias on both sides, and copy again`,
      ),
    ),
    readRegistry(target),
  ]);
  if (source.ignoresPages)
    await rejectCappedLists(source, originals).catch((error: unknown) => {
      // The credentials may be limited to some subjects, or the registry may lack the route.
      if (!(error instanceof SchemaRegistryError)) throw error;
      notCopied.push(`any schemas that the source's lists omit: ${error.message}`);
    });
  const held = new Map(own.map((each) => [placeOf(each), each]));
  await rejectConflicts(originals, own, target);
  const lacking = referencesFirst(originals).filter((each) => !held.has(placeOf(each)));
  for (const each of originals)
    if (!each.isDeleted && held.get(placeOf(each))?.isDeleted)
      notCopied.push(`version ${each.version} of ${each.subject}: it stays deleted in the target`);
  if (lacking.length > 0 && !isDryRun) await target.send('PUT', '/mode?force=true', { mode: 'IMPORT' });
  // A config precedes its versions, so that a repetition neither misses it nor undoes a later change of the target.
  const subjectsOf = (versions: readonly ListedSchema[]) => new Set(versions.map(({ subject }) => subject));
  const settings = new SettingsImport(source, target, subjectsOf(own), isDryRun);
  await settings.run(subjectsOf(originals));
  const result = {
    copied: lacking.map(({ subject, version, id }) => ({ subject, version, id })),
    present: originals.length - lacking.length,
    notCopied: [...notCopied, ...settings.notCopied],
  };
  if (isDryRun) return result;
  for (const { subject, isDeleted, guid, ...schema } of lacking) {
    await target.send('POST', `${pathOf(subject)}/versions`, schema).catch((cause: unknown) => {
      if (!(cause instanceof SchemaRegistryError)) throw cause;
      throw new MirrorError(`the target rejects version ${schema.version} of ${subject}: ${cause.message}`, {
        cause,
      });
    });
  }
  for (const each of referencesFirst(originals).reverse())
    if (each.isDeleted && !held.get(placeOf(each))?.isDeleted)
      await target.send('DELETE', `${pathOf(each.subject)}/versions/${each.version}`).catch(ignoreNotFound);
  return result;
}

async function rejectConflicts(
  originals: readonly ListedSchema[],
  own: readonly ListedSchema[],
  target: RemoteRegistry,
): Promise<void> {
  const conflicting: SchemaVersion[] = [];
  for (const each of compareSchemas(originals, own).conflicting) {
    // The target may have reformatted the schema in an earlier import, which only its parser can tell.
    const { subject, schema, schemaType = 'AVRO', references = [] } = each;
    const found = await target
      .send<SchemaVersion>('POST', `${pathOf(subject)}?deleted=true`, { schema, schemaType, references })
      .catch((error: unknown) => {
        if (!(error instanceof SchemaRegistryError) || error.isOutage) throw error;
      });
    if (found?.id !== each.id) conflicting.push(each);
  }
  if (conflicting.length > 0)
    throw new MirrorError(`nothing was copied, because ${conflictText(conflicting)}`);
  const ids = new Map(own.map((each) => [placeOf(each), each.id]));
  const displaced = originals.filter((each) => (ids.get(placeOf(each)) ?? each.id) !== each.id);
  if (displaced.length > 0)
    throw new MirrorError(
      `nothing was copied, because the target has other schemas under the versions of the ids ${idsOf(displaced)}`,
    );
}

function referencesFirst(versions: readonly ListedSchema[]): ListedSchema[] {
  const left = new Map(versions.map((each) => [placeOf(each), each]));
  const ordered: ListedSchema[] = [];
  const visit = (place: string) => {
    const each = left.get(place);
    if (!each) return;
    left.delete(place);
    for (const { subject, version } of each.references ?? [])
      visit(placeOf({ subject: inContext(contextOf(each.subject), subject), version }));
    ordered.push(each);
  };
  for (const each of versions) visit(placeOf(each));
  return ordered;
}
