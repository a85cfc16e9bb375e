/** Reads the credentials of commands from the environment. Other local users could read a command line. */

import { readFileSync } from 'node:fs';
import type { OdradekOptions } from '../client/node.ts';
import { CLUSTER_SECRET } from '../security/principal.ts';
import { expandHome } from './options.ts';
import { UsageError } from './run.ts';
import { textOf } from './text-encoding.ts';

/** Returns a user and password, a token, or the cluster secret, in that order of precedence. */
export function credentialsOf(env: NodeJS.ProcessEnv): Pick<OdradekOptions, 'sasl'> {
  const { ODRADEK_USER: username, ODRADEK_PASSWORD: password = '' } = env;
  if (username) return { sasl: { username, password } };
  const token = tokenReader(env);
  if (token) return { sasl: { token } };
  const secret = env.ODRADEK_SECURITY_CLUSTER_SECRET;
  return secret ? { sasl: { username: 'odradek-cli', password: secret, mechanism: CLUSTER_SECRET } } : {};
}

/** The file is read for each authentication, so that another process can renew the token. @throws UsageError */
export function tokenReader(env: NodeJS.ProcessEnv): (() => string) | undefined {
  const { ODRADEK_TOKEN: text = '', ODRADEK_TOKEN_FILE: file } = env;
  if (!text && !file) return undefined;
  if (text && file) throw new UsageError('set either ODRADEK_TOKEN or ODRADEK_TOKEN_FILE');
  const read = () => {
    const token = (file ? contentOf(file) : text).trim();
    if (!/^[!-~]+$/.test(token))
      throw new UsageError(`${tokenVariable(env)} must give only the token, on one line`);
    return token;
  };
  // The client would retry a mistake until its timeout.
  read();
  return read;
}

function contentOf(file: string): string {
  try {
    return textOf(readFileSync(expandHome(file)));
  } catch (error) {
    // The error's message quotes the path, which may be a token in the wrong variable.
    throw new UsageError(
      `cannot read the file in ODRADEK_TOKEN_FILE (${(error as NodeJS.ErrnoException).code})`,
    );
  }
}

const tokenVariable = (env: NodeJS.ProcessEnv): string | undefined =>
  ['ODRADEK_TOKEN', 'ODRADEK_TOKEN_FILE'].find((name) => env[name]);

export function credentialsAdvice(env: NodeJS.ProcessEnv): string {
  if (env.ODRADEK_USER)
    return env.ODRADEK_PASSWORD ? 'check ODRADEK_USER and ODRADEK_PASSWORD' : 'set ODRADEK_PASSWORD';
  if (tokenVariable(env)) return `check ${tokenVariable(env)}`;
  const secret = env.ODRADEK_SECURITY_CLUSTER_SECRET ? 'check ODRADEK_SECURITY_CLUSTER_SECRET, or ' : '';
  return `${secret}set ODRADEK_USER and ODRADEK_PASSWORD`;
}
