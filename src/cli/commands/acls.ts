import type { AclEntry, AclOperation } from '../../client/node.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { CLUSTER_NAME, OPERATION } from '../../core/protocol/access/access.ts';
import { warnOfUnmatched } from '../access-warnings.ts';
import { countOf, entryTable, warnOfOverlaps } from '../acls/entries.ts';
import { grantCommands } from '../acls/grants.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, flag, required, text } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';

interface Target {
  readonly topic: string | undefined;
  readonly group: string | undefined;
  readonly transactionalId: string | undefined;
  readonly cluster: boolean;
  readonly prefix: boolean;
  readonly host: string | undefined;
  readonly keys: string | undefined;
}

interface EntryOptions extends CommonOptions, Target {
  readonly principal: string;
  readonly operations: string[];
}

const OPERATIONS = Object.keys(OPERATION).filter((name) => name !== 'any');

const entryParameters = {
  principal: required('Principal, such as User:alice, User@customers:* or Group@staff:support'),
  operations: {
    type: 'string',
    array: true,
    default: [] as string[],
    choices: OPERATIONS,
    describe: 'Operations; "all" covers every operation',
  },
  topic: text('Topic name, or * for all topics'),
  group: text('Group id, or * for all groups'),
  'transactional-id': text('Transactional id, or * for all ids'),
  cluster: flag('Select the cluster resource'),
  prefix: flag('Treat the resource name as a prefix'),
  host: text('Client IP address that the entry applies to'),
  keys: text('Record keys that the entry allows, such as {sub} or {sub}/*, where sub is a token claim'),
} as const;

export const aclsCommand = commandGroup('acls', 'Manage access control lists (ACLs)', [
  ...grantCommands,
  command('list', 'List ACL entries', {
    parameters: { principal: text('Filter by principal, such as User:alice') },
    examples: { 'List the entries of one user': '$0 acls list --principal User:alice' },
    run: list,
  }),
  command('allow <principal> <operations..>', 'Allow operations on a resource', {
    parameters: entryParameters,
    examples: {
      'Allow reading and writing one topic': '$0 acls allow User:alice read write --topic orders',
      'Allow reading with any group whose name starts with shop-':
        '$0 acls allow User:alice read --group shop- --prefix',
      'Allow each user to read their own records':
        "$0 acls allow 'User@customers:*' read --topic notifications --keys '{sub}'",
    },
    run: (options: EntryOptions) => add('allow', options),
  }),
  command('deny <principal> <operations..>', 'Deny operations on a resource, overriding any allow entry', {
    parameters: entryParameters,
    examples: { 'Deny all users the deletion of a topic': "$0 acls deny 'User:*' delete --topic orders" },
    run: (options: EntryOptions) => add('deny', options),
  }),
  command('remove <principal> [operations..]', 'Remove matching allow and deny entries', {
    parameters: entryParameters,
    examples: { "Remove all of a user's entries for a topic": '$0 acls remove User:alice --topic orders' },
    run: remove,
  }),
]);

function list({
  bootstrap,
  json,
  principal,
}: CommonOptions & { principal: string | undefined }): Promise<void> {
  return withConnection(bootstrap, async ({ admin, client }) => {
    const listed = await admin.listAcls(principal === undefined ? {} : { principal });
    if (json) sayJson(listed);
    else say(entryTable(listed));
    warnOfOverlaps(listed, listed);
    await warnOfUnmatched({ client }, listed);
  });
}

function add(permission: AclEntry['permission'], options: EntryOptions): Promise<void> {
  const { bootstrap, json, principal, operations } = options;
  const target = targetOf(options);
  return withConnection(bootstrap, async ({ admin, client }) => {
    const entries = operations.map((operation) => ({
      permission,
      principal,
      operation: operation as AclOperation,
      ...target,
    }));
    await admin.createAcls(entries);
    await warnOfUnmatched({ client }, entries);
    if (options.keys) warnOfOverlaps(entries, await admin.listAcls());
    if (json) sayJson(entries);
    else
      say(
        `${permission === 'allow' ? 'allowed' : 'denied'} ${printable(principal)}: ${operations.join(', ')}`,
      );
  });
}

function remove(options: EntryOptions): Promise<void> {
  const { bootstrap, json, principal, operations } = options;
  const target = targetOf(options);
  return withConnection(bootstrap, async ({ admin }) => {
    const removed: AclEntry[] = [];
    for (const operation of operations.length > 0 ? operations : [undefined]) {
      const wanted = { principal, ...target, ...(operation && { operation: operation as AclOperation }) };
      removed.push(...(await admin.deleteAcls(wanted)));
    }
    if (json) sayJson(removed);
    else say(`removed ${countOf(removed)}`);
  });
}

/** Returns the resource that the options select. Exactly one is required. */
function targetOf({ topic, group, transactionalId, cluster, prefix, host, keys }: Target) {
  const targets = [
    { resource: 'topic', name: topic } as const,
    { resource: 'group', name: group } as const,
    { resource: 'transactionalId', name: transactionalId } as const,
    { resource: 'cluster', name: cluster ? CLUSTER_NAME : undefined } as const,
  ].flatMap(({ resource, name }) => (name === undefined ? [] : [{ resource, name }]));
  const [target] = targets;
  if (!target || targets.length > 1)
    throw new UsageError('specify exactly one resource: --topic, --group, --transactional-id or --cluster');
  const pattern = prefix ? ('prefixed' as const) : ('literal' as const);
  return { ...target, pattern, ...(host !== undefined && { host }), ...(keys !== undefined && { keys }) };
}
