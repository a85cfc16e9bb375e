import type { Argv } from 'yargs';
import type { AclEntry, AclOperation } from '../../client/node.ts';
import { printable } from '../../platform/text/printable.ts';
import { CLUSTER_NAME, OPERATION } from '../../protocol/access/access.ts';
import { warnOfUnmatched } from '../access-warnings.ts';
import { countOf, entryTable, warnOfOverlaps } from '../acls/entries.ts';
import { grantCommands } from '../acls/grants.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, example, oneText } from '../options.ts';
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

/** Defines the commands `odradek acls grant|revoke|roles|list|allow|deny|remove`. */
export function aclsCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('acls', 'Manage access control lists (ACLs)', (acls) =>
    grantCommands(acls)
      .command(
        'list',
        'List ACL entries',
        (command: Argv<CommonOptions>) =>
          command
            .option('principal', {
              type: 'string',
              nargs: 1,
              coerce: oneText('--principal'),
              describe: 'Filter by principal, such as User:alice',
            })
            .example(example('$0 acls list --principal User:alice', 'List the entries of one user')),
        list,
      )
      .command(
        'allow <principal> <operations..>',
        'Allow operations on a resource',
        (command: Argv<CommonOptions>) =>
          entry(command)
            .example(
              example(
                '$0 acls allow User:alice read write --topic orders',
                'Allow reading and writing one topic',
              ),
            )
            .example(
              example(
                '$0 acls allow User:alice read --group shop- --prefix',
                'Allow reading with any group whose name starts with shop-',
              ),
            )
            .example(
              example(
                "$0 acls allow 'User@customers:*' read --topic notifications --keys '{sub}'",
                'Allow each user to read their own records',
              ),
            ),
        (options: EntryOptions) => add('allow', options),
      )
      .command(
        'deny <principal> <operations..>',
        'Deny operations on a resource, overriding any allow entry',
        (command: Argv<CommonOptions>) =>
          entry(command).example(
            example("$0 acls deny 'User:*' delete --topic orders", 'Deny all users the deletion of a topic'),
          ),
        (options: EntryOptions) => add('deny', options),
      )
      .command(
        'remove <principal> [operations..]',
        'Remove matching allow and deny entries',
        (command: Argv<CommonOptions>) =>
          entry(command).example(
            example('$0 acls remove User:alice --topic orders', "Remove all of a user's entries for a topic"),
          ),
        remove,
      )
      .demandCommand(1, 'Specify a subcommand: grant, revoke, roles, list, allow, deny or remove'),
  );
}

const entry = (command: Argv<CommonOptions>) =>
  command
    .positional('principal', {
      type: 'string',
      demandOption: true,
      describe: 'Principal, such as User:alice, User@customers:* or Group@staff:support',
    })
    .positional('operations', {
      type: 'string',
      array: true,
      default: [] as string[],
      choices: OPERATIONS,
      describe: 'Operations; "all" covers every operation',
    })
    .option('topic', named('--topic', 'Topic name, or * for all topics'))
    .option('group', named('--group', 'Group id, or * for all groups'))
    .option('transactional-id', named('--transactional-id', 'Transactional id, or * for all ids'))
    .option('cluster', { type: 'boolean', default: false, describe: 'Select the cluster resource' })
    .option('prefix', { type: 'boolean', default: false, describe: 'Treat the resource name as a prefix' })
    .option('host', named('--host', 'Client IP address that the entry applies to'))
    .option(
      'keys',
      named(
        '--keys',
        'Record keys that the entry allows, such as {sub} or {sub}/*, where sub is a token claim',
      ),
    );

const named = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;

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
