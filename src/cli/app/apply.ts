/** Runs `odradek apply`: prints the plan, creates the application's user, and reports what the database lacks. */

import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { type ApplyOptions, applyApp, planApp } from '../../app/apply/apply.ts';
import { sinkFindings } from '../../app/apply/connectors.ts';
import { sqlOf } from '../../app/apply/database.ts';
import { MarkLock } from '../../app/apply/mark-store.ts';
import { catchUp } from '../../app/apply/observe.ts';
import { planLines, planSummary } from '../../app/apply/plan-text.ts';
import { ApplyError, type Plan } from '../../app/apply/types.ts';
import { Odradek } from '../../client/node.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import { expandHome, ONE_ADDRESS_ENV } from '../options.ts';
import { note, say, sayJson } from '../output.ts';
import { MultilineError, UsageError } from '../run.ts';
import { loadTarget, targetText } from './environment.ts';
import { loadApp } from './load.ts';

/** Status 1 is a failure, and 2 a usage error. */
const EXIT_DRIFT = 3;

interface Options extends ApplyOptions {
  /** Undefined unless the command line names a cluster. */
  readonly bootstrap: string | undefined;
  readonly json: boolean;
  readonly file: string;
  readonly check?: boolean | undefined;
  readonly sql?: boolean | undefined;
  readonly credentials?: string | undefined;
}

export async function runApply(options: Options): Promise<void> {
  const { json, check, credentials } = options;
  const target = await loadTarget(() => loadApp(options.file), options.bootstrap);
  const { app, bootstrap } = target;
  const model = await app.describe();
  const sql = sqlOf(model);
  if (options.sql) return json ? sayJson({ sql }) : say(sql || '-- This application needs no SQL.');
  if (target.conflict) throw target.conflict;
  note(targetText(target));
  const header = { application: model.name, bootstrap, database: target.database ?? null };
  const print = (...lines: string[]) => json || lines.length === 0 || say(lines.join('\n'));
  const source = app.sourceConfig();
  const signal = interruption();
  const settings: ApplyOptions = {
    ...options,
    // A declaration that has lost its last table no longer has a source.
    database: source ?? { url: target.slotUrl },
    revisions: await app.viewRevisions?.(),
    connectors: app,
    signal,
    onPlan({ steps, problems, notes }) {
      print(...planLines({ steps, problems, notes }));
      if (steps.length + problems.length > 0) print(planSummary({ steps, problems, notes }));
      if (json && problems.length > 0) sayJson({ ...header, steps, problems, notes, sql });
    },
    onProgress: note,
  };
  const plan = await withConnection(bootstrap, async ({ client }): Promise<Plan> => {
    if (check) return planApp(client, model, settings);
    const applied = await applyApp(client, model, settings);
    if (credentials !== undefined)
      print(
        ...(await ensureUser(
          client,
          bootstrap,
          applied.claim.principal ?? '',
          expandHome(credentials),
          signal,
        )),
      );
    return applied;
  }).catch((error: unknown) => {
    if (signal.aborted) throw new Error('interrupted; apply again to continue');
    throw error instanceof ApplyError ? new MultilineError(error.message) : error;
  });

  const { steps, problems, notes } = plan;
  const differs = steps.length + problems.length > 0;
  if (check) print(...planLines(plan), ...problems.map((problem) => `! ${problem}`));
  if (check && differs) print(planSummary(plan));
  if (!differs) print(`The cluster matches the declaration of ${model.name}.`);
  else print(check ? `The cluster differs from the declaration of ${model.name}.` : `Applied ${model.name}.`);
  const database = source?.url ? await databaseProblem(source, check) : undefined;
  if (database) print(`Warning: ${database}`);
  else if (source && !source.url)
    print(
      'The database was not checked, because DATABASE_URL is not set.',
      ...(sql && differs ? ['It needs this SQL, which --sql prints alone:', sql] : []),
    );
  const ofSinks = await sinkFindings(app, model);
  for (const { text, isProblem } of ofSinks) {
    print(`Warning: ${printable(text)}`);
    if (!isProblem) notes.push(`Warning: ${text}`);
  }
  const lacks = [database ?? [], ...ofSinks.map(({ text, isProblem }) => (isProblem ? text : []))].flat();
  if (json) sayJson({ ...header, steps, problems, notes, sql, databaseProblem: lacks.join('\n') || null });
  if (check && lacks.length > 0) print('The check failed, because a database is not ready.');
  if (check && (differs || lacks.length > 0)) process.exitCode = EXIT_DRIFT;
}

/** Returns what the database lacks, with the SQL that adds it. A deployment may have no route to the database. */
async function databaseProblem(config: SourceConfig, mustConnect = false): Promise<string | undefined> {
  const { checkSource, SourceError } = await import('../../connectors/sources/index.ts');
  try {
    await checkSource(config);
    return undefined;
  } catch (error) {
    if (!(error instanceof SourceError)) throw error;
    if (error.message.includes('belongs to another database'))
      return `${error.message}. Give this environment its own slot with database: { sourceName }, and apply again.`;
    if (error.code === 'INVALID_CONFIG') return `${error.message}. ${error.advice}`;
    if (error.code !== 'UNAVAILABLE') return error.message;
    const message = `the database could not be checked: ${error.message}`;
    if (mustConnect) throw new Error(message, { cause: error });
    return message;
  }
}

/** Never changes the password of an existing user, which running instances use. Returns the lines to print. */
async function ensureUser(
  client: Odradek,
  bootstrap: string,
  principal: string,
  file: string,
  signal: AbortSignal,
): Promise<string[]> {
  const rejected = (problem: string, advice: string) =>
    new UsageError(`the declaration is applied, but ${problem}`, advice);
  const [, user] = /^User:([\w.@-]+)$/.exec(principal) ?? [];
  if (user === undefined)
    throw rejected(`--credentials cannot create ${principal}`, 'Omit it, or use --principal User:NAME.');
  const admin = client.admin({ signal });
  // Without the lock, two runs could each store a password, and one of the files would be wrong.
  const lock = new MarkLock(client);
  await lock.acquire(note, signal);
  try {
    const exists = (await admin.listUsers()).some((each) => each.user === user);
    if (!existsSync(file)) {
      if (exists)
        throw rejected(
          `the user ${user} already has a password, so ${file} was not written`,
          `Omit --credentials, or replace the password with "odradek users set ${user}".`,
        );
      // The file comes first, so that an interrupted run cannot lose the password.
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, `ODRADEK_USER=${user}\nODRADEK_PASSWORD=${randomBytes(24).toString('hex')}\n`, {
        flag: 'wx',
        mode: 0o600,
        flush: true,
      });
    }
    const [, owner, password] =
      /^ODRADEK_USER=(.+)\nODRADEK_PASSWORD=(\w+)$/m.exec(readFileSync(file, 'utf8')) ?? [];
    if (owner !== user) throw rejected(`${file} is not a credentials file of ${user}`, 'Name a new file.');
    if (exists && !(await isAccepted(bootstrap, user, password)))
      throw rejected(
        `the cluster rejects the password in ${file}`,
        `Use the current file, or store this password with "odradek users set ${user}".`,
      );
    if (exists) return [];
    await admin.setPassword(user, password);
    await catchUp(client, signal);
    return [`+ create user ${user}, whose password is in ${file}`];
  } finally {
    await lock.release();
  }
}

async function isAccepted(bootstrap: string, username: string, password: string): Promise<boolean> {
  const client = new Odradek({
    bootstrap,
    oneAddress: process.env[ONE_ADDRESS_ENV] === 'true',
    sasl: { username, password },
  });
  const isRejection = (error: unknown): boolean =>
    error instanceof Error &&
    (Object(error).code === 'SASL_AUTHENTICATION_FAILED' || isRejection(error.cause));
  return client
    .ping()
    .then(
      () => true,
      (error: unknown) => (isRejection(error) ? false : Promise.reject(error)),
    )
    .finally(() => client.close());
}
