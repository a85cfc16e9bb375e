/** Decides about deletions: softly first, which hides a version, then for good. Pure. */

import { refusals } from './errors.ts';
import { type Change, lastIdRecord, schemaRecord, schemaTombstone, subjectDeletion } from './records.ts';
import type { Decision } from './registering.ts';
import { contextOf, type RegisteredSchema } from './schema.ts';
import type { RegistryState } from './state.ts';

export function deleteVersion(
  state: RegistryState,
  subject: string,
  version: number,
  isPermanent: boolean,
): Decision<number> {
  checkMode(state, subject);
  const found = state.version(subject, version);
  if (!found)
    throw state.versions(subject).length === 0
      ? refusals.subjectNotFound(subject)
      : refusals.versionNotFound(version);
  checkReferrers(state, subject, [found]);
  if (!isPermanent) {
    if (found.isDeleted) throw refusals.versionSoftDeleted(subject, version);
    return { answer: version, change: schemaRecord({ ...found, isDeleted: true }) };
  }
  if (!found.isDeleted) throw refusals.versionNotSoftDeleted(subject, version);
  return { answer: version, change: schemaTombstone(subject, version) };
}

/** Softly deletes all versions of a subject; answers with their numbers. */
export function deleteSubject(state: RegistryState, subject: string): Decision<number[]> {
  checkMode(state, subject);
  const versions = state.versions(subject);
  const last = versions.at(-1);
  if (!last) throw refusals.subjectNotFound(subject);
  const visible = versions.filter(({ isDeleted }) => !isDeleted);
  if (visible.length === 0) throw refusals.subjectSoftDeleted(subject);
  checkReferrers(state, subject, visible);
  return { answer: visible.map(({ version }) => version), change: subjectDeletion(subject, last.version) };
}

/** The versions that a permanent deletion of a subject takes away, one after the other. */
export function versionsToForget(state: RegistryState, subject: string): number[] {
  checkMode(state, subject);
  const versions = state.versions(subject);
  if (versions.length === 0) throw refusals.subjectNotFound(subject);
  if (versions.some(({ isDeleted }) => !isDeleted)) throw refusals.subjectNotSoftDeleted(subject);
  checkReferrers(state, subject, versions);
  return versions.map(({ version }) => version);
}

/** Returns the record that keeps the highest id, if nobody but this version has it. It is written before that one goes for good. */
export function idToKeep(state: RegistryState, subject: string, version: number): Change | undefined {
  const context = contextOf(subject);
  const id = state.version(subject, version)?.id;
  const isLast = id === state.lastId(context) && state.withId(context, id).length === 1;
  return isLast ? lastIdRecord(state.lastIds()) : undefined;
}

function checkReferrers(state: RegistryState, subject: string, versions: readonly RegisteredSchema[]): void {
  const referenced = state.referencedVersions(subject);
  const needed = versions.find(({ version }) => referenced.has(version));
  if (needed) throw refusals.referenced(subject, needed.version);
}

function checkMode(state: RegistryState, subject: string): void {
  if (state.mode(subject).startsWith('READONLY'))
    throw refusals.notPermitted(`Subject ${subject} is in read-only mode`);
}
