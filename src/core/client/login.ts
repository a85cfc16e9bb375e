/** Turns the option `sasl` of the full client into the authentication of its connections. */

import { asError } from '../platform/as-error.ts';
import type { Digests } from '../platform/ports.ts';
import { type ClientAuthenticator, saslAuthenticator } from '../transport/rpc/sasl-client.ts';
import type { ClientRuntime } from './cluster/rpc.ts';
import { ClientError } from './errors.ts';
import type { SaslCredentials, SaslOptions, SaslPasswordOptions } from './options.ts';
import { type SecretKind, TokenSource, unavailable } from './token-source.ts';

type Runtime = Pick<ClientRuntime, 'clock' | 'timers' | 'random' | 'warnings'> & {
  readonly digests?: Digests;
};

/** @throws ClientError `INVALID_CONFIG` */
export function loginOf(
  sasl: SaslCredentials | undefined,
  runtime: Runtime,
): TokenSource | ClientAuthenticator | undefined {
  if (sasl === undefined) return undefined;
  if ('token' in sasl) {
    if (typeof sasl.token === 'function') return new TokenSource(sasl, runtime);
  } else if (typeof sasl.username === 'string') {
    const { password } = sasl;
    if (typeof password === 'string') return scramAuthenticator(sasl as SaslOptions, runtime);
    if (typeof password === 'function')
      return new TokenSource(passwords(sasl as SaslPasswordOptions, runtime), runtime);
  }
  throw new ClientError(
    'INVALID_CONFIG',
    'client: sasl must be { username, password } or { token: () => ... }',
  );
}

function passwords(sasl: SaslPasswordOptions, runtime: Runtime): SecretKind {
  let last: { readonly password: string; readonly authenticator: ClientAuthenticator } | undefined;
  return {
    noun: 'password',
    // A rotation cannot change the cluster and the secret store at the same instant.
    outdated: /password/,
    async read() {
      let password: unknown;
      try {
        password = await sasl.password();
      } catch (cause) {
        throw unavailable(`failed: ${asError(cause).message}`, { cause }, 'password');
      }
      if (typeof password === 'string') return password;
      throw unavailable(`returned a value of type ${typeof password}, not a string`, {}, 'password');
    },
    authenticator(password) {
      if (last?.password !== password)
        last = { password, authenticator: scramAuthenticator({ ...sasl, password }, runtime) };
      return last.authenticator;
    },
  };
}

/** All connections share the authenticator, so the salted password is computed only once. */
function scramAuthenticator(sasl: SaslOptions, { random, digests }: Runtime): ClientAuthenticator {
  let login: Promise<ClientAuthenticator> | undefined;
  const load = async () => {
    const { ScramClient, javascriptDigests } = await import('./security.ts');
    const { mechanism = 'SCRAM-SHA-256', ...user } = sasl;
    const scram = new ScramClient(user, digests ?? javascriptDigests, random);
    return saslAuthenticator({ mechanism, messages: () => scram.messages(), isPipelined: true });
  };
  return async (send, serves) => {
    login ??= load();
    return (await login)(send, serves);
  };
}
