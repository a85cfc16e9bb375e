/** Resolves the subjects and versions that a request names. */

import { registryErrors } from './errors.ts';
import { flag } from './requests.ts';
import {
  contextOf,
  DEFAULT_CONTEXT,
  inContext,
  isQualified,
  type RegisteredSchema,
  unqualified,
} from './schema.ts';
import type { RegistryState } from './state.ts';

/** In a subject prefix, `:*:` matches every context. */
const ANY_CONTEXT = ':*:';

/**
 * Yields the subjects that a name can refer to in a read request, most likely first. Consumers do not know
 * the producer's context, so an unqualified name is also tried in all other contexts, as in Confluent's
 * registry.
 */
export function* candidateSubjects(state: RegistryState, context: string, name: string): Generator<string> {
  const subject = state.resolve(context, name);
  yield subject;
  if (isQualified(name) || contextOf(subject) !== DEFAULT_CONTEXT) return;
  for (const other of state.contexts()) if (other !== DEFAULT_CONTEXT) yield inContext(other, subject);
}

/**
 * Finds a version by schema id. Ids are unique only within a context, which `hint` (a subject or a context)
 * selects. It is not an error if the hinted subject lacks the id: the serializer may have used another
 * subject name strategy.
 */
export function versionWithId(
  state: RegistryState,
  context: string,
  id: string,
  hint: string,
): RegisteredSchema {
  const withId = (subject: string): readonly RegisteredSchema[] =>
    state.withId(contextOf(subject), Number(id));
  if (unqualified(hint) !== '') {
    for (const subject of candidateSubjects(state, context, hint)) {
      const found = withId(subject).findLast((each) => each.subject === subject);
      if (found) return found;
    }
  }
  const [any] = withId(inContext(context, hint));
  if (!any) throw registryErrors.schemaNotFound(id);
  return any;
}

/**
 * Returns one version of a subject, or throws if it does not exist.
 * @param version the version number, or undefined for the latest version
 */
export function versionIn(
  state: RegistryState,
  subject: string,
  version: number | undefined,
  withDeleted: boolean,
): RegisteredSchema {
  const versions = withDeleted ? state.versions(subject) : state.liveVersions(subject);
  if (versions.length === 0) throw registryErrors.subjectNotFound(subject);
  const found = version === undefined ? versions.at(-1) : versions.find((each) => each.version === version);
  if (!found) throw registryErrors.versionNotFound(version ?? 'latest');
  return found;
}

/** Filters versions by the query parameters `deleted` and `deletedOnly`. */
export function visibleOf(
  versions: readonly RegisteredSchema[],
  query: URLSearchParams,
): readonly RegisteredSchema[] {
  if (flag(query, 'deletedOnly')) return versions.filter(({ isDeleted }) => isDeleted);
  return flag(query, 'deleted') ? versions : versions.filter(({ isDeleted }) => !isDeleted);
}

/**
 * Returns a subject filter for the `subjectPrefix` query parameter. If the request gives neither a prefix nor
 * a schema context, the subjects of all contexts match.
 */
export function prefixFilter(query: URLSearchParams, context: string): (subject: string) => boolean {
  const prefix = query.get('subjectPrefix') ?? (context === DEFAULT_CONTEXT ? ANY_CONTEXT : '');
  const isEverywhere = prefix.startsWith(ANY_CONTEXT);
  const [name, itsContext] = isEverywhere
    ? [prefix.slice(ANY_CONTEXT.length), undefined]
    : [unqualified(prefix), contextOf(inContext(context, prefix))];
  return (subject) =>
    (isEverywhere || contextOf(subject) === itsContext) && unqualified(subject).startsWith(name);
}

/** Lists the subjects that match a query. A subject counts as deleted when all its versions are. */
export function subjectsIn(state: RegistryState, query: URLSearchParams, context: string): string[] {
  return state
    .subjects()
    .filter(prefixFilter(query, context))
    .filter((subject) => {
      const isLive = state.liveVersions(subject).length > 0;
      return flag(query, 'deletedOnly') ? !isLive : isLive || flag(query, 'deleted');
    });
}
