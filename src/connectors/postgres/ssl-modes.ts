/** Gives `sslmode` and the certificate parameters of a URL the meaning that they have in psql (libpq, "SSL Support"). */

import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import type { ClientConfig } from 'pg';
import { asError } from '../../core/platform/as-error.ts';
import { SetupError } from '../runtime/errors.ts';

/** The connection attempts to make for each `sslmode`, in order: true for TLS, and false for plaintext. */
const ATTEMPTS: ReadonlyMap<string, readonly boolean[]> = new Map([
  ['disable', [false]],
  ['allow', [false, true]],
  ['prefer', [true, false]],
  ['require', [true]],
  ['verify-ca', [true]],
  ['verify-full', [true]],
]);

/** Matches a URL with a password, and with an `@` after the end of its host that is not in a parameter's value. */
const SPLIT_PASSWORD = /^[\w+.-]+:\/\/[^/?#@]*:[^/?#]*(?:[/?#][^=]*|[/#][^?]*)@[^@]*[:/]/;

/** The driver would take a part of a password that is not percent-encoded for the host, and print it in its error. */
export function checkEncoding(url: string): void {
  // The driver would take all of such a text for the name of the database, which the server quotes.
  if (!/^([\w+.-]+:\/\/|\/|socket:)/.test(url) && /^[^?]*(@|password\s*=)|:[^=]*@/.test(url))
    throw invalidUrl('it must start with postgres://');
  if (SPLIT_PASSWORD.test(url))
    throw invalidUrl('percent-encode the characters @ / ? # % in the user name, password and database name');
}

/**
 * Returns the connection configs (TLS, plaintext or both) that the URL allows, in the order in which to try
 * them.
 * @throws SetupError `INVALID_CONFIG`
 */
export function connectionsFor(url: string, env: NodeJS.ProcessEnv): ClientConfig[] {
  const [address = '', ...query] = url.split('?');
  const parameters = new URLSearchParams(query.join('?'));
  const take = (name: string): string | undefined => {
    const value = parameters.get(name) ?? env[`PG${name.toUpperCase()}`];
    parameters.delete(name);
    return value || undefined;
  };
  // `ssl=` and `sslmode=no-verify` are specific to the `pg` package, so let it interpret the URL.
  const isOfPg = parameters.has('ssl') && !parameters.has('sslmode');
  if (isOfPg || parameters.get('sslmode') === 'no-verify') return [{ connectionString: url }];
  const rootFile = take('sslrootcert') ?? defaultFile('root.crt');
  const mode = take('sslmode') ?? (rootFile === 'system' ? 'verify-full' : 'prefer');
  const attempts = ATTEMPTS.get(mode);
  if (!attempts) throw invalidUrl(`sslmode must be one of ${[...ATTEMPTS.keys()].join(', ')}, not ${mode}`);
  if (rootFile === 'system' && mode !== 'verify-full')
    throw invalidUrl('sslrootcert=system requires sslmode=verify-full');
  if (mode === 'verify-ca' && !rootFile) throw invalidUrl('sslmode=verify-ca requires sslrootcert');
  const files = {
    ca: rootFile === 'system' ? undefined : rootFile,
    cert: take('sslcert') ?? defaultFile('postgresql.crt'),
    key: take('sslkey') ?? defaultFile('postgresql.key'),
  };
  parameters.delete('ssl');
  const connectionString = parameters.size > 0 ? `${address}?${parameters}` : address;
  const host =
    parameters.get('host') ?? /^[^/]*\/\/(?:.*@)?(?:\[(.*)\]|([^:/]*))/.exec(address)?.slice(1).join('');
  return attempts.map((usesTls) => ({ connectionString, ssl: usesTls && tlsOptions(mode, files, host) }));
}

function tlsOptions(
  mode: string,
  files: Readonly<Record<'ca' | 'cert' | 'key', string | undefined>>,
  host: string | undefined,
): ConnectionOptions {
  const options: ConnectionOptions = {};
  try {
    for (const name of ['ca', 'cert', 'key'] as const)
      if (files[name]) options[name] = readFileSync(files[name]);
  } catch (error) {
    throw invalidUrl(asError(error).message);
  }
  // Pass `host` to TLS explicitly. Otherwise, when the URL contains an IP address, Node.js would verify the
  // server's certificate against the name `localhost`.
  if (mode === 'verify-full') return host ? { ...options, host } : options;
  return { ...options, rejectUnauthorized: files.ca !== undefined, checkServerIdentity: () => undefined };
}

function defaultFile(name: string): string | undefined {
  const file = join(homedir(), '.postgresql', name);
  return existsSync(file) ? file : undefined;
}

export const invalidUrl = (message: string): SetupError =>
  new SetupError('INVALID_CONFIG', `url: ${message}`);
