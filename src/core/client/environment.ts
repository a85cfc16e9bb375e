/** The environment variables from which the CLI and `odradek/bullmq/register` take the options of their client. */

import { EDITION } from '../platform/editions.ts';
import type { OdradekOptions } from './core-node.ts';
import { ClientError } from './errors.ts';

export const BOOTSTRAP_ENV = 'ODRADEK_BOOTSTRAP';
/** If this variable is `true`, all nodes are reached through the bootstrap address, such as a forwarded port. */
export const ONE_ADDRESS_ENV = 'ODRADEK_ONE_ADDRESS';
export const EDITION_ENV = 'ODRADEK_EDITION';
export const CLIENT_VARIABLES = [
  BOOTSTRAP_ENV,
  ONE_ADDRESS_ENV,
  EDITION_ENV,
  'ODRADEK_USER',
  'ODRADEK_PASSWORD',
];

type Environment = Readonly<Record<string, string | undefined>>;

export const bootstrapOf = (env: Environment): string => env[BOOTSTRAP_ENV] || 'ws://127.0.0.1:7001';

/** @throws ClientError `INVALID_CONFIG` if the edition is unknown */
export function clientOptionsOf(env: Environment): OdradekOptions {
  const { ODRADEK_USER: username, ODRADEK_PASSWORD: password = '', [EDITION_ENV]: edition } = env;
  if (edition && edition !== `${EDITION}`)
    throw new ClientError('INVALID_CONFIG', `${EDITION_ENV} must be ${EDITION}, not "${edition}"`);
  return {
    bootstrap: bootstrapOf(env),
    oneAddress: env[ONE_ADDRESS_ENV] === 'true',
    ...(edition && { edition: EDITION }),
    ...(username && { sasl: { username, password } }),
  };
}
