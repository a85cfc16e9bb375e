/** The commands `odradek acls grant|revoke|roles`. */

import { grantRole, listAccess, planRevocation, revokeRole } from '../../client/admin/role-changes.ts';
import {
  entriesOf,
  FLAG_OPTIONS,
  type Grant,
  grantProblem,
  LIST_OPTIONS,
  optionsOf,
  ROLES,
  type RoleName,
} from '../../client/admin/roles.ts';
import type { AclEntry, Admin } from '../../client/node.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { shellWord } from '../../core/platform/text/shell-word.ts';
import { WILDCARD } from '../../core/protocol/access/access.ts';
import { displayQueueName, parseQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { warnOfUnmatched } from '../access-warnings.ts';
import { command } from '../command.ts';
import { withConnection } from '../connection.ts';
import {
  type CommonOptions,
  commandEdition,
  flag,
  optionalFlag,
  repeated,
  required,
  text,
} from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import { accessReport, type HeldRole } from './access-report.ts';
import { countOf, entryTable, warnOfOverlaps } from './entries.ts';

interface RoleOptions extends CommonOptions, Grant {
  readonly principal: string;
  readonly dryRun: boolean;
  readonly replace?: boolean | undefined;
}

const DESCRIPTIONS: Readonly<Record<Exclude<keyof Grant, 'role' | 'name'>, string>> = {
  read: 'Topic or Nest pattern that it reads',
  write: 'Topic or Nest pattern that it writes',
  group: 'Group that it uses or mirrors',
  queue: 'Other queue that its flows, outbox, mirror or requests use',
  parent: 'Queue whose flows have children in this one',
  'transactional-id': 'Transactional id that it uses',
  'dead-letters': 'Its dead letter topic',
  internal: 'Name of a store or repartition, to grant its topic instead of the prefix NAME-',
  keys: 'Key pattern, instead of {sub} and {sub}/*',
  prefix: 'Treat the topic name as a prefix',
  writable: 'Also allow writing the keys',
};
const ROLE_NAMES = Object.keys(ROLES) as RoleName[];

function describeOption(option: keyof typeof DESCRIPTIONS): string {
  const users = ROLE_NAMES.filter((role) => ROLES[role].options.some((each) => each === option));
  return `${DESCRIPTIONS[option]} (${users.join(', ')})`;
}

const roleOptions: Record<never, never> = Object.fromEntries([
  ...LIST_OPTIONS.map((option) => [option, repeated(describeOption(option))]),
  ...FLAG_OPTIONS.map((option) => [option, optionalFlag(describeOption(option))]),
]);

const grantParameters = {
  principal: required('Principal, such as User:alice'),
  role: { choices: ROLE_NAMES, demandOption: true, describe: 'Role' },
  name: required(
    'Topic, queue, application id, name of a source or mirror, or group of a sink or Nest service',
  ),
  'dry-run': flag('Print the entries, and change nothing'),
} as const;

export const grantCommands = [
  command(
    'grant <principal> <role> <name>',
    'Allow everything that a role needs, such as the worker of a queue',
    {
      parameters: {
        ...grantParameters,
        ...roleOptions,
        replace: optionalFlag(
          'Remove what only an earlier grant of this role and name allows (default with an edition)',
        ),
      },
      examples: {
        'Let a service run the jobs of a queue': '$0 acls grant User:mailer worker emails',
        'Let each user read their own records': "$0 acls grant 'User@customers:*' end-users notifications",
        'Print the entries of a streams application':
          '$0 acls grant User:visits streams visits --read clicks --write visits-by-page --dry-run',
      },
      run: grant,
    },
  ),
  command(
    'revoke <principal> <role> <name>',
    "Remove a role, except for the entries that the principal's other roles need",
    {
      parameters: grantParameters,
      examples: { 'Remove one role': '$0 acls revoke User:mailer worker emails' },
      run: revoke,
    },
  ),
  command('roles', 'List the roles, and where the real access differs from them', {
    parameters: { principal: text('Filter by principal, such as User:alice') },
    examples: { 'List the roles of one user': '$0 acls roles --principal User:mailer' },
    run: roles,
  }),
];

/** Applies `convert` to the names in a grant that are those of queues. */
const withQueueNames = <Given extends Grant>(given: Given, convert: (name: string) => string): Given => ({
  ...given,
  ...(ROLES[given.role].of === 'queue' && given.name !== WILDCARD && { name: convert(given.name) }),
  // The queues of the role nest are patterns, which have their own mapping.
  ...(given.queue && given.role !== 'nest' && { queue: given.queue.map(convert) }),
  ...(given.parent && { parent: given.parent.map(convert) }),
});

async function grant(given: RoleOptions): Promise<void> {
  const options = withQueueNames(given, parseQueueName);
  const { bootstrap, json, principal, role, name, dryRun } = given;
  const problem = grantProblem(options);
  if (problem) throw new UsageError(problem);
  const entries = entriesOf(principal, options);
  if (!dryRun)
    await withConnection(bootstrap, async ({ admin, client }) => {
      const replaces = given.replace ?? commandEdition() !== undefined;
      const earlier = await grantRole(client.internalCluster(), principal, options, { replaces });
      if (earlier.length > 0)
        note(
          replaces
            ? `this replaces an earlier grant, and removes ${countOf(earlier)}:\n${entryTable(earlier)}`
            : `warning: an earlier grant stays, with ${countOf(earlier)} beyond this one; to remove it, add --replace`,
        );
      if (entries.some(({ keys }) => keys)) warnOfOverlaps(entries, await admin.listAcls());
      await warnOfUnmatched({ client }, entries);
      if (role === 'streams' || role === 'source') await warnOfPrefixes(admin, entries, role);
    });
  if (json) sayJson(entries);
  else if (dryRun) say(entryTable(entries));
  else say(printable(`granted ${principal} the role ${role} of ${name}: ${countOf(entries)}`));
}

/** A streams application and a source name their own topics, so by default their role has a prefix. */
async function warnOfPrefixes(admin: Admin, entries: readonly AclEntry[], role: RoleName): Promise<void> {
  const prefix = entries.find(
    ({ resource, pattern }) => resource === 'topic' && pattern === 'prefixed',
  )?.name;
  if (prefix === undefined) return;
  const isOwn =
    role === 'streams'
      ? /-(changelog|repartition|streams-semantics-1)$/
      : /\.(source-state|dead-letters|stream-progress)$/;
  const others = (await admin.listTopics())
    .map(({ name }) => name)
    .filter(
      (topic) =>
        topic.startsWith(prefix) && !isOwn.test(topic) && !entries.some(({ name }) => name === topic),
    );
  if (others.length === 0) return;
  const names = others.slice(0, 5).join(', ') + (others.length > 5 ? ` and ${others.length - 5} more` : '');
  const option = role === 'streams' ? '--internal' : '--write';
  note(
    `warning: the prefix ${prefix} also grants ${names}; to avoid that, grant the role again with ${option} and --replace`,
  );
}

function revoke(given: RoleOptions): Promise<void> {
  const { bootstrap, json, principal, role, name, dryRun } = given;
  return withConnection(bootstrap, async ({ client }) => {
    const run = dryRun ? planRevocation : revokeRole;
    const { records, removed, kept, keptFor } = await run(
      client.internalCluster(),
      principal,
      withQueueNames(given, parseQueueName),
    );
    if (records.length === 0)
      throw new Error(
        `${principal} does not have the role ${role} of ${name}; see "odradek acls roles", or use "odradek acls remove" for single entries`,
      );
    if (json) return sayJson({ removed, kept, keptFor });
    if (dryRun) say(entryTable(removed));
    else say(printable(`revoked the role ${role} of ${name} from ${principal}: removed ${countOf(removed)}`));
    const needing = new Set(
      keptFor.map((other) => `${other.role} of ${withQueueNames(other, displayQueueName).name}`),
    );
    if (kept.length > 0) say(printable(`kept ${countOf(kept)} for other roles: ${[...needing].join(', ')}`));
  });
}

function roles({
  bootstrap,
  json,
  principal,
}: CommonOptions & { principal: string | undefined }): Promise<void> {
  return withConnection(bootstrap, async ({ client }) => {
    const { held, extra, notes } = accessReport(await listAccess(client.internalCluster()), principal);
    for (const text of notes) note(printable(text));
    await warnOfUnmatched(
      { client },
      held.flatMap((each) => entriesOf(each.principal, each).slice(0, 1)),
    );
    if (json) return sayJson(held);
    const flagsOf = (each: Grant) =>
      optionsOf(each).map(([option, value]) => (value ? `--${option} ${shellWord(value)}` : `--${option}`));
    const rows = held
      .map((each) => withQueueNames(each, displayQueueName))
      .map((each) => [each.principal, each.role, each.name, flagsOf(each).join(' '), accessOf(each)]);
    say(table(['principal', 'role', 'name', 'options', 'access'], rows));
    const details = {
      'Missing entries, which granting the role again restores': held.flatMap(({ missing }) => missing),
      'Entries that deny a part of a role': held.flatMap(({ deniedBy }) => deniedBy),
      'Access beyond the roles': extra,
    };
    for (const [title, entries] of Object.entries(details))
      if (entries.length > 0) say(`\n${title}:\n${entryTable([...new Set(entries)])}`);
  });
}

function accessOf(role: HeldRole): string {
  const { principal, isSuperUser, missing, deniedBy, extra } = role;
  if (isSuperUser) return 'everything (super user)';
  const isGone = missing.length === entriesOf(principal, role).length;
  const differences = [
    missing.length > 0 && `${isGone ? 'all entries' : countOf(missing)} missing`,
    deniedBy.length > 0 && `denied by ${countOf(deniedBy)}`,
    extra.length > 0 && `${countOf(extra)} beyond its roles`,
  ];
  return differences.filter(Boolean).join(', ') || 'as granted';
}
