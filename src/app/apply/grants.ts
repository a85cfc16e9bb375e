/** Decides which ACL entries to create and to delete. Roles share entries, so both are differences of sets. Pure. */

import { entriesOf, grantIn, grantProblem, identityOf, recordOf } from '../../client/admin/roles.ts';
import type { AclEntry } from '../../core/client/admin/types.ts';
import { claimsProblem, keyPatternProblem } from '../../core/cluster/metadata/key-pattern.ts';
import type { Mark, MarkedGrant } from './mark.ts';
import type { Consent, Declared, Findings, Observed } from './types.ts';

type Access = Pick<Mark, 'grants' | 'manualEntries'>;

const keyOf = (entry: AclEntry): string => `${entry.principal} ${identityOf(entry)}`;

function entriesFor(grant: MarkedGrant): AclEntry[] {
  const { principal, also = [] } = grant;
  const further = also.map((each): AclEntry => ({ permission: 'allow', principal, host: '*', ...each }));
  return [recordOf(principal, grant), ...entriesOf(principal, grant), ...further];
}

const byKey = (entries: readonly AclEntry[]) => new Map(entries.map((entry) => [keyOf(entry), entry]));
const entriesIn = (grants: readonly MarkedGrant[]) => byKey(grants.flatMap(entriesFor));

/** Adds the steps to `found`, and returns what the mark must say during and after them. */
export function planGrants(
  declared: Declared,
  { marks, acls }: Observed,
  { prune }: Consent,
  found: Findings,
): Record<'during' | 'after', Access> {
  const { grants: before = [], manualEntries = [] } = marks.find(({ name }) => name === declared.name) ?? {};
  if (!acls) return { during: { grants: before, manualEntries }, after: { grants: before, manualEntries } };
  found.problems.push(...problemsOf(declared));

  const current = new Set(declared.grants.map((grant) => JSON.stringify(grant)));
  const undeclared = before.filter((grant) => !current.has(JSON.stringify(grant)));
  const parts = new Set(declared.parts.flatMap(({ part }) => (part.topic === undefined ? [] : part.name)));
  // Old instances and their pages keep working, but hiding a declared part from end users must not wait for them.
  const revoked = undeclared.filter(({ exposes = '' }) => prune || parts.has(exposes));
  const kept = undeclared.filter((grant) => !revoked.includes(grant));
  if (kept.length > 0)
    found.notes.push(
      `Undeclared grants stay for old instances until --prune: ${[...new Set(kept.map(({ principal }) => principal))].join(', ')}.`,
    );

  const stored = byKey(acls);
  const wanted = entriesIn(declared.grants);
  const foreign = entriesIn(marks.flatMap(({ name, grants }) => (name === declared.name ? [] : grants)));
  const own = entriesIn(before);
  const manual = new Set([
    ...marks.flatMap((mark) => mark.manualEntries).filter((key) => stored.has(key)),
    ...[...wanted.keys()].filter((key) => stored.has(key) && !own.has(key) && !foreign.has(key)),
  ]);

  const missing = [...wanted].flatMap(([key, entry]) => (stored.has(key) ? [] : entry));
  if (missing.length > 0) {
    const grants = declared.grants.filter((grant) =>
      entriesFor(grant).some((entry) => !stored.has(keyOf(entry))),
    );
    found.steps.push({ type: 'grant', grants, entries: missing });
  }

  const needed = new Set([...wanted.keys(), ...entriesIn(kept).keys()]);
  const surplus = entriesIn(revoked);
  for (const key of surplus.keys())
    if (!stored.has(key) || needed.has(key) || foreign.has(key) || manual.has(key)) surplus.delete(key);
  // An operator may since have granted a role that shares entries with a revoked one.
  for (const [key, record] of surplus.size > 0 ? stored : []) {
    const role = !surplus.has(key) && grantIn(record);
    if (role) for (const entry of entriesOf(record.principal, role)) surplus.delete(keyOf(entry));
  }
  if (surplus.size > 0) found.steps.push({ type: 'revoke', grants: revoked, entries: [...surplus.values()] });
  const owned = new Set(
    declared.parts.flatMap(({ part }) =>
      part.kind === 'external' ? [] : [part.topic ?? [], part.auxiliary ?? []].flat(),
    ),
  );
  for (const [key, entry] of stored)
    if (!needed.has(key) && !surplus.has(key) && opensToEndUsers(entry, owned))
      found.notes.push(
        `Warning: an undeclared ACL entry allows ${entry.principal} to ${entry.operation} ${entry.keys ?? 'all keys'} of ${entry.name}${entry.pattern === 'prefixed' ? '*' : ''}.`,
      );

  const sorted = [...manual].sort();
  return {
    during: {
      grants: [...declared.grants, ...undeclared],
      manualEntries: sorted.filter((key) => wanted.has(key) || own.has(key)),
    },
    after: { grants: [...declared.grants, ...kept], manualEntries: sorted.filter((key) => needed.has(key)) },
  };
}

function opensToEndUsers(
  { permission, principal, operation, resource, pattern, name }: AclEntry,
  topics: ReadonlySet<string>,
): boolean {
  if (
    permission !== 'allow' ||
    resource !== 'topic' ||
    operation === 'describe' ||
    !principal.startsWith('User@')
  )
    return false;
  return pattern === 'prefixed'
    ? [...topics].some((topic) => topic.startsWith(name))
    : name === '*' || topics.has(name);
}

function* problemsOf({ parts, grants, principal, issuer }: Declared): Generator<string> {
  const exposed = parts.find(({ part }) => part.endUsers)?.part;
  if (exposed && issuer === undefined)
    yield `End users read the ${exposed.kind} ${exposed.name}. Name the issuer of their tokens with --issuer.`;
  if (issuer !== undefined && !/^[\w-]+$/.test(issuer))
    yield `The issuer ${JSON.stringify(issuer)} is invalid. Use its name in the nodes' security.issuers.`;
  if (!/^\w+(@[\w-]+)?:(?!\*$)./.test(principal))
    yield `The principal ${JSON.stringify(principal)} is invalid. Name one user, such as User:shop.`;
  for (const grant of grants) {
    const problem =
      grantProblem(grant) ??
      grant.keys?.map((keys) => keyPatternProblem(keys) ?? claimsProblem(keys)).find(Boolean);
    if (problem) yield `The role ${grant.role} of ${grant.name} cannot be granted: ${problem}.`;
  }
}
