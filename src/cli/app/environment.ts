/**
 * Chooses the one environment of `apply`, `run` and `dev`: a cluster, its credentials and its database. In order of
 * precedence, they come from the command line, the shell, what the application's file sets as it loads, and `.env`.
 */

import { readFileSync } from 'node:fs';
import type { AnyApp } from '../../app/types.ts';
import { bootstrapOf } from '../../core/client/environment.ts';
import { asError } from '../../core/platform/as-error.ts';
import { isLoopback } from '../../core/platform/text/address.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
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
/** The start of a line that assigns a variable, up to its value. */
const NAME = /^[ \t]*(?:export[ \t]+)?([\w.-]+)(?:[ \t]*=|:(?=\s))[ \t]*/;

type Variables = Readonly<Record<string, string | undefined>>;

/** A loaded application, and where the command runs it. */
export interface Target {
  readonly app: AnyApp;
  readonly bootstrap: string;
  /** Names the database without its credentials. Undefined if the application needs none, or none is set. */
  readonly database: string | undefined;
  /** The database that may have the slot of a declaration without a source. Empty if this cluster has none. */
  readonly slotUrl: string;
  /** Set if the application has a database or a variable that `.env` pairs with another cluster. */
  readonly conflict: UsageError | undefined;
}

/** Returns the variables in a file, or none if there is no such file. */
export function readEnvFile(path = ENV_FILE): Variables {
  try {
    return variablesIn(textOf(readFileSync(path)));
  } catch (error) {
    // A virtual environment of Python often has this name.
    if (!/^(ENOENT|EISDIR)$/.test(Object(error).code)) note(`${path} is ignored: ${asError(error).message}`);
    return {};
  }
}

/** Reads the syntax of dotenv. `util.parseEnv` would truncate a value at an escaped quote. */
function variablesIn(text: string): Variables {
  const variables = new Map<string, string>();
  const lines = text.split(/\r\n?|\n/);
  for (let at = 0; at < lines.length; at++) {
    const [start, name] = NAME.exec(lines[at] as string) ?? [];
    if (start === undefined || name === undefined) continue;
    const rest = [(lines[at] as string).slice(start.length), ...lines.slice(at + 1)].join('\n');
    const quoted = quotedValue(rest);
    const value = quoted ?? (rest.split(/[#\n]/, 1)[0] as string).trim();
    at += value.split('\n').length - 1;
    variables.set(name, rest[0] === '"' ? value.replaceAll('\\n', '\n').replaceAll('\\r', '\r') : value);
  }
  return Object.fromEntries(variables);
}

/** Returns the text between the first character and the next such quote that only a comment follows on its line. */
function quotedValue(text: string): string | undefined {
  const quote = /^['"`]/.exec(text)?.[0];
  if (!quote) return undefined;
  for (let end = text.indexOf(quote, 1); end > 0; end = text.indexOf(quote, end + 1)) {
    const value = text.slice(1, end);
    const isEscaped = value.endsWith('\\');
    if ((isEscaped ? /^[ \t]*(\n|$)/ : /^[ \t]*(#|\n|$)/).test(text.slice(end + 1))) return value;
    // A quote in the middle of a later line belongs to another variable.
    if (!isEscaped && value.includes('\n')) return undefined;
  }
  return undefined;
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
  // A database in the shell keeps the default cluster, even if the application loads `.env` itself.
  const chosen = named ?? clusterOf(file, env);
  // The application's own calls of `connect()` must reach the same cluster.
  if (chosen !== undefined) env[BOOTSTRAP_ENV] = chosen;
  const hadDatabase = env.DATABASE_URL !== undefined;
  const { app, inherited } = await withFallbacks(env, file, load);
  if (named !== undefined) env[BOOTSTRAP_ENV] = named;
  // The application's file may have chosen another cluster, or loaded credentials.
  for (const [name, value] of Object.entries(applicable(file, env))) env[name] ??= value;
  const bootstrap = bootstrapOf(env);
  env[BOOTSTRAP_ENV] = bootstrap;

  const url = (app.sourceConfig() ?? app.sinkConfigs().find((sink) => sink.kind === 'postgres'))?.url;
  const database = url ? databaseName(url, env) : undefined;
  const target = { app, bootstrap, database, slotUrl: env.DATABASE_URL ?? '', conflict: undefined };
  if (Object.keys(file).length === 0 || !isOfAnotherCluster(file, env)) return target;
  const other = file[BOOTSTRAP_ENV];
  const owner = other ? `the cluster ${other}` : 'a cluster on this machine';
  const isOfFile = (used: string | undefined) => Boolean(used) && used === file.DATABASE_URL && !hadDatabase;
  if (other && isOfFile(url)) {
    const conflict = new UsageError(
      `${ENV_FILE} pairs the database ${database} with ${owner}, but this command uses ${bootstrap}`,
      "The database's changes and outbox would go to the wrong cluster. Set DATABASE_URL in the shell to the database of this cluster.",
    );
    return { ...target, conflict };
  }
  const stale = inherited.filter((name) => env[name] !== file[name]);
  if (stale.length > 0) {
    const problem = `the application has read ${stale.join(', ')} from ${ENV_FILE}, which is for ${owner}, but this command uses ${bootstrap}`;
    const advice = `Load the application's own variables first, or name the cluster with --bootstrap.`;
    // An application that chooses no cluster has always run on the default one.
    if (bootstrap !== bootstrapOf({})) return { ...target, conflict: new UsageError(problem, advice) };
    note(`${problem}. ${advice}`);
  } else if (isOfFile(url))
    note(`the application loads the database ${database} from ${ENV_FILE}, which names no cluster`);
  else note(`${ENV_FILE} is ignored, because it is for ${owner}`);
  return other && isOfFile(env.DATABASE_URL) ? { ...target, slotUrl: '' } : target;
}

/** Says which cluster and database a command uses. */
export function targetText({ app, bootstrap, database }: Target, env = process.env): string {
  const user = env.ODRADEK_USER ? ` as ${env.ODRADEK_USER}` : '';
  return `${app.name} uses the cluster ${bootstrap}${user}${database ? `, and the database ${database}` : ''}`;
}

/**
 * The variables are only inherited while the application loads. It can read them, but its own loader of a file such as
 * `.env.production` finds them unset, and so takes precedence. If that file is for another cluster, they disappear.
 * Returns the names of those that the application has read.
 */
async function withFallbacks(
  env: Variables,
  file: Variables,
  load: () => Promise<AnyApp>,
): Promise<{ app: AnyApp; inherited: string[] }> {
  const prototype = Object.getPrototypeOf(env);
  const inherited = new Set<string>();
  // The copy has only the own variables, so reading it does not come back here.
  const current = () => applicable(file, { ...env });
  const fallbacks = new Proxy(
    { ...file },
    {
      has: (_, name) => name in current(),
      get(all, name) {
        if (typeof name !== 'string' || !Object.hasOwn(all, name)) return Reflect.get(all, name);
        const value = current()[name];
        if (value !== undefined) inherited.add(name);
        return value;
      },
    },
  );
  Object.setPrototypeOf(env, fallbacks);
  try {
    const app = await load();
    return { app, inherited: [...inherited] };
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

/** Returns undefined if the file may choose the cluster. It may not if it pairs that with another database. */
function clusterOf(file: Variables, env: Variables): string | undefined {
  const isPair = file[BOOTSTRAP_ENV] && file.DATABASE_URL;
  const hasOtherDatabase = isPair && env.DATABASE_URL && env.DATABASE_URL !== file.DATABASE_URL;
  return env[BOOTSTRAP_ENV] || hasOtherDatabase ? bootstrapOf(env) : undefined;
}

/** A file that names no cluster is for those on this machine. */
function isOfAnotherCluster(file: Variables, env: Variables): boolean {
  const [own, cluster] = [file[BOOTSTRAP_ENV], clusterOf(file, env)];
  if (cluster === undefined) return false;
  const used = nodesOf(cluster);
  return !used.some((node) => (own ? nodesOf(own).includes(node) : node.startsWith('localhost:')));
}

function nodesOf(bootstrap: string): string[] {
  return bootstrap.split(',').map((each) => {
    const url = each.includes('://') ? each.trim() : `ws://${each.trim()}`;
    if (!URL.canParse(url)) return url;
    const { hostname, port } = new URL(url);
    return `${isLoopback(hostname) ? 'localhost' : hostname}:${port}`;
  });
}
