/** Reads the credentials of commands from the environment. Other local users could read a command line. */

import type { OdradekOptions } from '../client/node.ts';
import { environmentToken, tokenVariable } from '../core/platform/process/token.ts';
import { CLUSTER_SECRET } from '../core/security/principal.ts';
import { UsageError } from './run.ts';

/** Returns a user and password, a token, or the cluster secret, in that order of precedence. */
export function credentialsOf(env: NodeJS.ProcessEnv): Pick<OdradekOptions, 'sasl'> {
  const { ODRADEK_USER: username, ODRADEK_PASSWORD: password = '' } = env;
  if (username) return { sasl: { username, password } };
  const token = tokenReader(env);
  if (token) return { sasl: { token } };
  const secret = env.ODRADEK_SECURITY_CLUSTER_SECRET;
  return secret ? { sasl: { username: 'odradek-cli', password: secret, mechanism: CLUSTER_SECRET } } : {};
}

/** @throws UsageError */
export const tokenReader = (env: NodeJS.ProcessEnv): (() => string) | undefined =>
  environmentToken(env, (problem) => new UsageError(problem));

export function credentialsAdvice(env: NodeJS.ProcessEnv): string {
  if (env.ODRADEK_USER)
    return env.ODRADEK_PASSWORD ? 'check ODRADEK_USER and ODRADEK_PASSWORD' : 'set ODRADEK_PASSWORD';
  if (tokenVariable(env)) return `check ${tokenVariable(env)}`;
  const secret = env.ODRADEK_SECURITY_CLUSTER_SECRET ? 'check ODRADEK_SECURITY_CLUSTER_SECRET, or ' : '';
  return `${secret}set ODRADEK_USER and ODRADEK_PASSWORD`;
}
