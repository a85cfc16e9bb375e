/** Copies schemas with their ids through the HTTP API, for registries whose `_schemas` a mirror cannot copy. */

import { forEachConcurrently } from '../../platform/worker-pool.ts';
import { contextOf, inContext } from '../../schemas/registry/schema.ts';
import {
  SchemaRegistry,
  SchemaRegistryError,
  type SchemaVersion,
} from '../../schemas/serdes/registry-client.ts';
import { MirrorError } from './remote-cluster.ts';
import { compareSchemas, conflictText, idsOf } from './schemas.ts';

export interface ListedSchema extends SchemaVersion {
  readonly isDeleted: boolean;
}

export interface SchemaImport {
  /** The versions that the target lacked. */
  readonly copied: { readonly subject: string; readonly version: number; readonly id: number }[];
  /** The number of versions that it already had. */
  readonly present: number;
}

const CONCURRENCY = 4;
const SUBJECT_NOT_FOUND = 40401;

const placeOf = ({ subject, version }: Pick<SchemaVersion, 'subject' | 'version'>) => `${version} ${subject}`;

/** Returns a client that also sees soft-deleted versions. */
const withDeleted = (url: string) =>
  new SchemaRegistry({ url, fetch: (path, init) => fetch(`${path}?deleted=true`, init) });

/** Returns all versions in the order of their ids. Records can still have the id of a soft-deleted one. */
export async function readRegistry(url: string): Promise<ListedSchema[]> {
  const [live, all] = [new SchemaRegistry({ url }), withDeleted(url)];
  const found: ListedSchema[] = [];
  await forEachConcurrently(await all.subjects(), CONCURRENCY, async (subject) => {
    const versions = await all.versions(subject);
    const liveVersions = await live.versions(subject).catch((error: unknown): number[] => {
      if (error instanceof SchemaRegistryError && error.errorCode === SUBJECT_NOT_FOUND) return [];
      throw error;
    });
    for (const version of versions)
      found.push({
        ...(await all.version(subject, version)),
        subject,
        isDeleted: !liveVersions.includes(version),
      });
  });
  return found.sort((a, b) => a.id - b.id || (placeOf(a) < placeOf(b) ? -1 : 1));
}

/**
 * Adds the versions that the target lacks, and can be repeated. It leaves the target in IMPORT mode, in which it
 * issues no id that the source may issue too.
 * @throws MirrorError before any change, if an id or a version names another schema in the target
 */
export async function importSchemas(
  sourceUrl: string,
  targetUrl: string,
  isDryRun = false,
): Promise<SchemaImport> {
  const [originals, own] = await Promise.all([readRegistry(sourceUrl), readRegistry(targetUrl)]);
  const held = new Map(own.map((each) => [placeOf(each), each]));
  await rejectConflicts(originals, own, targetUrl);
  const lacking = referencesFirst(originals).filter((each) => !held.has(placeOf(each)));
  const result = {
    copied: lacking.map(({ subject, version, id }) => ({ subject, version, id })),
    present: originals.length - lacking.length,
  };
  if (isDryRun) return result;
  const [source, target] = [new SchemaRegistry({ url: sourceUrl }), new SchemaRegistry({ url: targetUrl })];
  if (lacking.length > 0) await target.setMode('IMPORT', undefined, { force: true });
  // A config precedes its versions, so that a repetition neither misses it nor undoes a later change of the target.
  const subjects = new Set(own.map(({ subject }) => subject));
  if (own.length === 0 && lacking.length > 0) await copyConfig(source, target, undefined);
  for (const { subject, isDeleted, guid, ...schema } of lacking) {
    if (!subjects.has(subject)) await copyConfig(source, target, subject);
    subjects.add(subject);
    await target.register(subject, schema).catch((cause: unknown) => {
      if (!(cause instanceof SchemaRegistryError)) throw cause;
      throw new MirrorError(`the target rejects version ${schema.version} of ${subject}: ${cause.message}`, {
        cause,
      });
    });
  }
  for (const each of referencesFirst(originals).reverse())
    if (each.isDeleted && !held.get(placeOf(each))?.isDeleted)
      await target.delete(each.subject, { version: each.version });
  return result;
}

async function rejectConflicts(
  originals: readonly ListedSchema[],
  own: readonly ListedSchema[],
  targetUrl: string,
): Promise<void> {
  const conflicting: SchemaVersion[] = [];
  for (const each of compareSchemas(originals, own).conflicting) {
    // The target may have reformatted the schema in an earlier import, which only its parser can tell.
    const { subject, schema, schemaType = 'AVRO', references = [] } = each;
    const found = await withDeleted(targetUrl)
      .lookUp(subject, { schema, schemaType, references })
      .catch((error: unknown) => {
        if (!(error instanceof SchemaRegistryError) || error.errorCode === 0) throw error;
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

/** Sets the fields whose effective values differ, so that a subject keeps inheriting the others. */
async function copyConfig(
  source: SchemaRegistry,
  target: SchemaRegistry,
  subject: string | undefined,
): Promise<void> {
  const [wanted, own] = await Promise.all([source.config(subject), target.config(subject)]);
  const fields = Object.entries(wanted).filter(
    ([name, value]) => JSON.stringify(value) !== JSON.stringify(own[name]),
  );
  if (fields.length > 0) await target.setConfig(Object.fromEntries(fields), subject);
}
