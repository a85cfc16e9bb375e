/** Finds the subjects and versions that a request names. Pure. */

import { refusals } from './errors.ts';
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

/** `:*:` in a prefix stands for every context. */
const ANY_CONTEXT = ':*:';

/**
 * The subjects that a name can mean in a read, the likeliest first. Consumers do not know in which context a producer
 * registered, so a name without any context is also tried in the other contexts, as Confluent's registry does.
 */
export function* subjectsMeant(state: RegistryState, context: string, name: string): Generator<string> {
  const subject = state.resolve(context, name);
  yield subject;
  if (isQualified(name) || contextOf(subject) !== DEFAULT_CONTEXT) return;
  for (const other of state.contexts()) if (other !== DEFAULT_CONTEXT) yield inContext(other, subject);
}

/**
 * The version that has an id. Ids are unique only within a context, so `hint`, a subject or a context, selects among
 * them. A subject that does not have the id is no error: a serializer may have used another subject name strategy.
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
    for (const subject of subjectsMeant(state, context, hint)) {
      const found = withId(subject).findLast((each) => each.subject === subject);
      if (found) return found;
    }
  }
  const [any] = withId(inContext(context, hint));
  if (!any) throw refusals.schemaNotFound(id);
  return any;
}

/** @param version undefined for the latest */
export function versionIn(
  state: RegistryState,
  subject: string,
  version: number | undefined,
  withDeleted: boolean,
): RegisteredSchema {
  const versions = withDeleted ? state.versions(subject) : state.liveVersions(subject);
  if (versions.length === 0) throw refusals.subjectNotFound(subject);
  const found = version === undefined ? versions.at(-1) : versions.find((each) => each.version === version);
  if (!found) throw refusals.versionNotFound(version ?? 'latest');
  return found;
}

/** Applies `deleted` and `deletedOnly` of a query. */
export function visibleOf(
  versions: readonly RegisteredSchema[],
  query: URLSearchParams,
): readonly RegisteredSchema[] {
  if (flag(query, 'deletedOnly')) return versions.filter(({ isDeleted }) => isDeleted);
  return flag(query, 'deleted') ? versions : versions.filter(({ isDeleted }) => !isDeleted);
}

/** Applies `subjectPrefix` of a query. Without a prefix and a context, the subjects of all contexts match. */
export function prefixFilter(query: URLSearchParams, context: string): (subject: string) => boolean {
  const prefix = query.get('subjectPrefix') ?? (context === DEFAULT_CONTEXT ? ANY_CONTEXT : '');
  const isEverywhere = prefix.startsWith(ANY_CONTEXT);
  const [name, itsContext] = isEverywhere
    ? [prefix.slice(ANY_CONTEXT.length), undefined]
    : [unqualified(prefix), contextOf(inContext(context, prefix))];
  return (subject) =>
    (isEverywhere || contextOf(subject) === itsContext) && unqualified(subject).startsWith(name);
}

/** The subjects that a query asks for. A subject counts as deleted when all of its versions are. */
export function subjectsIn(state: RegistryState, query: URLSearchParams, context: string): string[] {
  return state
    .subjects()
    .filter(prefixFilter(query, context))
    .filter((subject) => {
      const isLive = state.liveVersions(subject).length > 0;
      return flag(query, 'deletedOnly') ? !isLive : isLive || flag(query, 'deleted');
    });
}
