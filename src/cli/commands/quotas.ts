import type { Argv } from 'yargs';
import type { QuotaDescription, QuotaEntity } from '../../client/node.ts';
import { parseDouble } from '../../cluster/metadata/config-text.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, example, keyValues, oneText } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';

interface SetOptions extends CommonOptions {
  readonly quotas: string[];
  readonly user: string | undefined;
  readonly clientId: string | undefined;
  readonly ip: string | undefined;
  readonly defaultUser: boolean;
  readonly defaultClientId: boolean;
  readonly defaultIp: boolean;
}

/** Defines the commands `odradek quotas list|set`. */
export function quotasCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('quotas', 'Manage client quotas', (quotas) =>
    quotas
      .command('list', 'List the quotas', (command) => command, list)
      .command(
        'set <quotas..>',
        'Set quotas for a user, a client id, both, or an IP address (an empty value removes a quota)',
        (command: Argv<CommonOptions>) =>
          command
            .positional('quotas', {
              type: 'string',
              array: true,
              demandOption: true,
              describe:
                'producer_byte_rate=N, consumer_byte_rate=N (bytes/s per node), request_percentage=N, ' +
                'controller_mutation_rate=N (partitions/s), or connection_creation_rate=N for an IP address',
            })
            .option('user', {
              type: 'string',
              nargs: 1,
              coerce: oneText('--user'),
              describe: 'User name',
            })
            .option('client-id', {
              type: 'string',
              nargs: 1,
              coerce: oneText('--client-id'),
              describe: 'Client id',
            })
            .option('ip', {
              type: 'string',
              nargs: 1,
              coerce: oneText('--ip'),
              describe: 'Client IP address',
            })
            .option('default-user', {
              type: 'boolean',
              default: false,
              describe: 'Set the default for users without their own quota',
            })
            .option('default-client-id', {
              type: 'boolean',
              default: false,
              describe: 'Set the default for client ids without their own quota',
            })
            .option('default-ip', {
              type: 'boolean',
              default: false,
              describe: 'Set the default for IP addresses without their own quota',
            })
            .example(
              example(
                '$0 quotas set --client-id reports consumer_byte_rate=1048576',
                'Limit a consumer to 1 MiB/s per node',
              ),
            )
            .example(
              example(
                '$0 quotas set --default-client-id producer_byte_rate=',
                'Remove the default producer quota',
              ),
            ),
        set,
      )
      .demandCommand(1, 'Specify a subcommand: list or set'),
  );
}

function list({ bootstrap, json }: CommonOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const described = await admin.describeQuotas();
    if (json) sayJson(described);
    else say(table(['user', 'client id', 'address', 'quota', 'limit'], described.flatMap(rowsOf)));
  });
}

function rowsOf({ user, clientId, ip, quotas }: QuotaDescription) {
  const named = (name: string | null | undefined) => (name === null ? 'all others' : name);
  return Object.entries(quotas).map(([key, limit]) => [named(user), named(clientId), named(ip), key, limit]);
}

/**
 * Runs `quotas set`. It is async so that an invalid option rejects the promise, which is reported as a usage
 * error.
 */
async function set({ bootstrap, json, quotas: pairs, ...options }: SetOptions): Promise<void> {
  const entity = entityOf(options);
  const quotas = Object.fromEntries(
    Object.entries(keyValues(pairs, 'quotas set')).map(([key, value]) => [key, limitOf(key, value)]),
  );
  await withConnection(bootstrap, async ({ admin }) => {
    await admin.alterQuotas(entity, quotas);
    if (json) sayJson({ ...entity, quotas });
    else say('Altered the quotas.');
  });
}

function limitOf(key: string, value: string): number | null {
  if (value === '') return null;
  const limit = parseDouble(value);
  if (limit > 0) return limit;
  throw new UsageError(`${key} must be a positive number, or empty to remove the quota, not "${value}"`);
}

function entityOf(options: Omit<SetOptions, 'quotas' | keyof CommonOptions>): QuotaEntity {
  const { user, clientId, ip, defaultUser, defaultClientId, defaultIp } = options;
  if (defaultUser && user !== undefined) throw new UsageError('specify --user or --default-user, not both');
  if (defaultClientId && clientId !== undefined)
    throw new UsageError('specify --client-id or --default-client-id, not both');
  if (defaultIp && ip !== undefined) throw new UsageError('specify --ip or --default-ip, not both');
  const entity = {
    ...(defaultUser ? { user: null } : user !== undefined && { user }),
    ...(defaultClientId ? { clientId: null } : clientId !== undefined && { clientId }),
    ...(defaultIp ? { ip: null } : ip !== undefined && { ip }),
  };
  if (Object.keys(entity).length > 0) return entity;
  throw new UsageError(
    'specify --user, --client-id, --ip, --default-user, --default-client-id or --default-ip',
  );
}
