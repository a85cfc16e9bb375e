/** Plans deletions, without I/O. A soft delete hides a version, and must precede a permanent delete. */

import { registryErrors } from './errors.ts';
import {
  type Change,
  lastIdRecord,
  schemaRecord,
  schemaTombstone,
  settingsRecord,
  subjectDeletion,
} from './records.ts';
import type { Decision } from './registering.ts';
import { contextOf, type RegisteredSchema } from './schema.ts';
import { assertWritable } from './settings.ts';
import type { RegistryState } from './state.ts';

/**
 * Plans the deletion of one version of a subject.
 * @param version the version number, or undefined for the latest version
 */
export function deleteVersion(
  state: RegistryState,
  subject: string,
  version: number | undefined,
  isPermanent: boolean,
): Decision<number> {
  const versions = state.versions(subject);
  const last = versions.at(-1);
  if (!last) throw registryErrors.subjectNotFound(subject);
  const latest = isPermanent ? last : (state.liveVersions(subject).at(-1) ?? last);
  const found = version === undefined ? latest : state.version(subject, version);
  if (!found) throw registryErrors.versionNotFound(version ?? 'latest');
  assertWritable(state, subject);
  checkReferrers(state, subject, [found], isPermanent);
  if (isPermanent && !found.isDeleted) throw registryErrors.versionNotSoftDeleted(subject, found.version);
  if (!isPermanent && found.isDeleted) throw registryErrors.versionSoftDeleted(subject, found.version);
  const changes = isPermanent
    ? permanentDeletion(state, subject, [found])
    : [schemaRecord({ ...found, isDeleted: true })];
  return { result: found.version, changes };
}

/** Plans the deletion of a subject. The result lists the numbers of the deleted versions. */
export function deleteSubject(
  state: RegistryState,
  subject: string,
  isPermanent: boolean,
): Decision<number[]> {
  assertWritable(state, subject);
  const [all, live] = [state.versions(subject), state.liveVersions(subject)];
  const last = all.at(-1);
  if (!last) throw registryErrors.subjectNotFound(subject);
  if (isPermanent && live.length > 0) throw registryErrors.subjectNotSoftDeleted(subject);
  if (!isPermanent && live.length === 0) throw registryErrors.subjectSoftDeleted(subject);
  const versions = isPermanent ? all : live;
  checkReferrers(state, subject, versions, isPermanent);
  const changes = isPermanent
    ? permanentDeletion(state, subject, versions)
    : [subjectDeletion(subject, last.version)];
  return { result: versions.map(({ version }) => version), changes };
}

/**
 * Returns the `_schemas` records of a permanent delete, ordered so that the request can be retried after a
 * crash between any two. The highest schema id is saved first, so that it is never reused. Newer versions are
 * deleted before the older ones that they may reference. The final version is deleted after the subject's
 * config and mode, so that a retry still finds the subject.
 */
function permanentDeletion(
  state: RegistryState,
  subject: string,
  versions: readonly RegisteredSchema[],
): Change[] {
  const hasLastId = versions.some(({ id }) => id === state.lastId(contextOf(subject)));
  const tombstones = versions.toReversed().map(({ version }) => schemaTombstone(subject, version));
  const isWholeSubject = versions.length === state.versions(subject).length;
  return [
    ...(hasLastId ? [lastIdRecord(state.lastIds())] : []),
    ...tombstones.slice(0, -1),
    ...(isWholeSubject && state.configSetFor(subject) ? [settingsRecord('CONFIG', subject, null)] : []),
    ...(isWholeSubject && state.modeSetFor(subject) ? [settingsRecord('MODE', subject, null)] : []),
    ...tombstones.slice(-1),
  ];
}

/**
 * Throws if another schema references one of `versions`. A reference from a soft-deleted schema still blocks
 * a permanent delete, because clients can still fetch that schema by id.
 */
function checkReferrers(
  state: RegistryState,
  subject: string,
  versions: readonly RegisteredSchema[],
  isPermanent: boolean,
): void {
  const deleted = new Set(versions);
  const blocking = state
    .referencesTo(subject)
    .find(({ from, to }) => deleted.has(to) && !deleted.has(from) && (isPermanent || !from.isDeleted));
  if (blocking) throw registryErrors.referenced(blocking.to, blocking.from);
}
