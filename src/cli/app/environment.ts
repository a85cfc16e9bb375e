/**
 * Chooses the one environment of `apply`, `run` and `dev`: a cluster, its credentials and its database. In order of
 * precedence, they come from the command line, the shell, what the application's file sets as it loads, and `.env`.
 */

import { readFileSync } from 'node:fs';
import { parseEnv } from 'node:util';
import type { AnyApp } from '../../app/types.ts';
import { bootstrapOf } from '../../client/environment.ts';
import { asError } from '../../platform/as-error.ts';
import { isLoopback } from '../../platform/text/address.ts';
import { textOf } from '../../platform/text/text-encoding.ts';
import { BOOTSTRAP_ENV } from '../options.ts';
import { note } from '../output.ts';
import { UsageError } from '../run.ts';
import { databaseName } from './remote-stores.ts';

/** It is in the working directory, where dotenv and Bun look too. */
export const ENV_FILE = '.env';
/** Together, these select one principal. A user in `.env` would otherwise outrank a token in the shell. */
const CREDENTIALS = [
  'ODRADEK_USER',
  'ODRADEK_PASSWORD',
  'ODRADEK_TOKEN',
  'ODRADEK_TOKEN_FILE',
  'ODRADEK_SECURITY_CLUSTER_SECRET',
];

type Variables = Readonly<Record<string, string | undefined>>;

/** A loaded application, and where the command runs it. */
export interface Target {
  readonly app: AnyApp;
  readonly bootstrap: string;
  /** Names the database without its credentials. Undefined if the application needs none, or none is set. */
  readonly database: string | undefined;
  /** Set if the database is one that `.env` pairs with another cluster. */
  readonly conflict: UsageError | undefined;
}

/** Returns the variables in a file, or none if there is no such file. */
export function readEnvFile(path = ENV_FILE): Variables {
  try {
    return parseEnv(textOf(readFileSync(path))) as Variables;
  } catch (error) {
    // A virtual environment of Python often has this name.
    if (!/^(ENOENT|EISDIR)$/.test(Object(error).code)) note(`${path} is ignored: ${asError(error).message}`);
    return {};
  }
}

/**
 * Calls `load`, and completes `env` for the application and for the command.
 * @param named the cluster on the command line, if there is one
 */
export async function loadTarget(
  load: () => Promise<AnyApp>,
  named: string | undefined,
  file: Variables = readEnvFile(),
  env: NodeJS.ProcessEnv = process.env,
): Promise<Target> {
  // The application's own calls of `connect()` must reach the same cluster.
  if (named !== undefined) env[BOOTSTRAP_ENV] = named;
  const hadDatabase = env.DATABASE_URL !== undefined;
  const app = await withFallbacks(env, applicable(file, env), load);
  if (named !== undefined) env[BOOTSTRAP_ENV] = named;
  // The application's file may have chosen another cluster, or loaded credentials.
  for (const [name, value] of Object.entries(applicable(file, env))) env[name] ??= value;
  const bootstrap = bootstrapOf(env);
  env[BOOTSTRAP_ENV] = bootstrap;

  const url = (app.sourceConfig() ?? app.sinkConfigs().find((sink) => sink.kind === 'postgres'))?.url;
  const database = url ? databaseName(url, env) : undefined;
  if (!isOfAnotherCluster(file, env)) return { app, bootstrap, database, conflict: undefined };
  const other = file[BOOTSTRAP_ENV];
  if (!url || url !== file.DATABASE_URL || hadDatabase) {
    note(`${ENV_FILE} is ignored, because it is for the cluster ${other}`);
    return { app, bootstrap, database, conflict: undefined };
  }
  const conflict = new UsageError(
    `${ENV_FILE} pairs the database ${database} with the cluster ${other}, but this command uses ${bootstrap}`,
    "The database's changes and outbox would go to the wrong cluster. Set DATABASE_URL in the shell to the database of this cluster.",
  );
  return { app, bootstrap, database, conflict };
}

/** Says which cluster and database a command uses. */
export function targetText({ app, bootstrap, database }: Target, env = process.env): string {
  const user = env.ODRADEK_USER ? ` as ${env.ODRADEK_USER}` : '';
  return `${app.name} uses the cluster ${bootstrap}${user}${database ? `, and the database ${database}` : ''}`;
}

/**
 * The variables are only inherited while the application loads. It can read them, but its own loader of a file such as
 * `.env.production` finds them unset, and so takes precedence.
 */
async function withFallbacks<T>(env: object, fallbacks: Variables, load: () => Promise<T>): Promise<T> {
  const prototype = Object.getPrototypeOf(env);
  Object.setPrototypeOf(env, { ...fallbacks });
  try {
    return await load();
  } finally {
    Object.setPrototypeOf(env, prototype);
  }
}

function applicable(file: Variables, env: Variables): Variables {
  if (isOfAnotherCluster(file, env)) return {};
  const hasPrincipal = CREDENTIALS.some((name) => name !== 'ODRADEK_PASSWORD' && env[name]);
  const isOwnUser = Boolean(env.ODRADEK_USER) && (file.ODRADEK_USER ?? env.ODRADEK_USER) === env.ODRADEK_USER;
  return hasPrincipal && !isOwnUser ? withoutCredentials(file) : file;
}

export const withoutCredentials = (file: Variables): Variables =>
  Object.fromEntries(Object.entries(file).filter(([name]) => !CREDENTIALS.includes(name)));

function isOfAnotherCluster(
  { [BOOTSTRAP_ENV]: own }: Variables,
  { [BOOTSTRAP_ENV]: used }: Variables,
): boolean {
  return Boolean(own && used && !nodesOf(own).some((node) => nodesOf(used).includes(node)));
}

function nodesOf(bootstrap: string): string[] {
  return bootstrap.split(',').map((each) => {
    const url = each.includes('://') ? each.trim() : `ws://${each.trim()}`;
    if (!URL.canParse(url)) return url;
    const { hostname, port } = new URL(url);
    return `${isLoopback(hostname) ? 'localhost' : hostname}:${port}`;
  });
}
