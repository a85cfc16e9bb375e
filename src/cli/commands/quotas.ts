import type { QuotaDescription, QuotaEntity } from '../../client/node.ts';
import { parseDouble } from '../../core/cluster/metadata/config-text.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, flag, keyValues, required, text } from '../options.ts';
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

export const quotasCommand = commandGroup('quotas', 'Manage client quotas', [
  command('list', 'List the quotas', { run: list }),
  command(
    'set <quotas..>',
    'Set quotas for a user, a client id, both, or an IP address (an empty value removes a quota)',
    {
      parameters: {
        quotas: {
          ...required(
            'producer_byte_rate=N, consumer_byte_rate=N (bytes/s per node), request_percentage=N, ' +
              'controller_mutation_rate=N (partitions/s), or connection_creation_rate=N for an IP address',
          ),
          array: true,
        },
        user: text('User name'),
        'client-id': text('Client id'),
        ip: text('Client IP address'),
        'default-user': flag('Set the default for users without their own quota'),
        'default-client-id': flag('Set the default for client ids without their own quota'),
        'default-ip': flag('Set the default for IP addresses without their own quota'),
      },
      examples: {
        'Limit a consumer to 1 MiB/s per node':
          '$0 quotas set --client-id reports consumer_byte_rate=1048576',
        'Remove the default producer quota': '$0 quotas set --default-client-id producer_byte_rate=',
      },
      run: set,
    },
  ),
]);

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
