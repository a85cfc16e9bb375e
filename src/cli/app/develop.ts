/** The child process of `odradek dev FILE`: applies and runs one version of an application. */

import { once } from 'node:events';
import { applyApp } from '../../app/apply/apply.ts';
import { prepareDatabase } from '../../app/apply/database.ts';
import { planLines } from '../../app/apply/plan-text.ts';
import type { Plan } from '../../app/apply/types.ts';
import { fittedTo } from '../../app/describe.ts';
import { AppError } from '../../app/errors.ts';
import type { AppModel } from '../../app/model.ts';
import type { Odradek } from '../../client/node.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { createLogger, prettyStream } from '../../core/platform/logging/logger.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { withConnection } from '../connection.ts';
import { credentialsOf } from '../credentials.ts';
import { BOOTSTRAP_ENV, DEFAULT_BOOTSTRAP as bootstrap } from '../options.ts';
import { note, say } from '../output.ts';
import { MultilineError, run, UsageError } from '../run.ts';
import { onStopSignal } from '../stop-requests.ts';
import { loadTarget, readEnvFile, type Target, targetText, withoutCredentials } from './environment.ts';
import { loadApp } from './load.ts';
import { type DevReport, STOP_TIMEOUT_MS } from './reloader.ts';
import { remoteStores } from './remote-stores.ts';
import { explained } from './serve.ts';

const SHUTDOWN = { timeoutMs: STOP_TIMEOUT_MS - 1_000 };
const TABLE_POLL_MS = 1_000;
/** The failures of a part that its stored state or a stored record causes. */
const STALE_STATE =
  /^(POSITION_LOST|STATE_LOST|INCOMPATIBLE_CHANGE|INCORRECT_PARTITIONS|DESERIALIZATION_FAILED)$/;
/** The problems of a plan that do not arise on an empty node. */
const STALE_RESOURCE = /--delete-data|\bpartitions\b|(new|another) name|rename/i;
const RESET_ADVICE =
  'In development, you can instead start "odradek dev" once with --reset, which deletes the data of this application.';

/** Runs until the parent disconnects or a part fails, and then exits. */
export async function develop([, file = '', ...flags]: readonly string[]): Promise<never> {
  const signal = stopSignal();
  const stopping = once(signal, 'abort');
  await run('odradek', async () => {
    // The node has no users, so it would reject the credentials of another cluster.
    const variables = withoutCredentials(readEnvFile());
    // A file without a cluster is for this node, even if that advertises an address other than loopback.
    const own = { ...variables, [BOOTSTRAP_ENV]: variables[BOOTSTRAP_ENV] || bootstrap };
    const target = await loadTarget(() => loadApp(file), bootstrap, own);
    const { app, database, conflict } = target;
    try {
      signal.throwIfAborted();
      if (conflict) throw conflict;
      const source = app.sourceConfig();
      if (source && !database)
        throw new AppError(
          'INVALID_CONFIG',
          `${app.name} has tables or an outbox, but no database; set DATABASE_URL in the shell or in .env`,
        );
      note(targetText(target));
      await withConnection(bootstrap, ({ client }) => prepare(client, target, flags, signal));
      if (source?.tables) await untilTablesExist(source, signal);
      const logger = createLogger({ level: 'warn', stream: await prettyStream() });
      const client = { bootstrap, logger, ...credentialsOf(process.env) };
      const running = await app.run({ client, signal });
      report({ odradek: 'running', name: app.name });
      await Promise.race([running.done, stopping]).finally(() => running.close(SHUTDOWN));
    } catch (error) {
      if (!signal.aborted) throw withDevAdvice(error);
    }
  });
  process.exit();
}

function withDevAdvice(error: unknown): Error {
  const failure = explained(error, bootstrap);
  const { code, cause } = Object(error);
  const isStale =
    code === 'BLOCKED'
      ? STALE_RESOURCE.test(failure.message)
      : [cause, cause?.cause].some((each) => STALE_STATE.test(each?.code));
  return isStale ? new MultilineError(`${failure.message}\n${RESET_ADVICE}`) : failure;
}

/** Ctrl-C arrives from both the terminal and the parent. The channel also closes if the parent is killed. */
function stopSignal(): AbortSignal {
  const controller = new AbortController();
  const stop = (): void => {
    controller.abort();
    setTimeout(() => process.exit(1), STOP_TIMEOUT_MS);
  };
  onStopSignal(stop);
  if (process.connected) process.on('disconnect', stop);
  else stop();
  return controller.signal;
}

function report(message: DevReport): void {
  // The callback receives the error if the parent has disconnected.
  process.send?.(message, () => {});
}

async function prepare(
  client: Odradek,
  { app, slotUrl }: Target,
  flags: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const model = fittedTo(await app.describe(), 1);
  const database = app.sourceConfig();
  const options = { signal, onPlan: printPlan, onProgress: note };
  const mustReset = flags.includes('--reset');
  // A declaration without its last table no longer names the database that has the slot.
  const withSlot = database ?? { kind: 'postgres', url: mustReset ? slotUrl : '' };
  const remote = remoteStores([withSlot, ...app.sinkConfigs()], process.env);
  if (remote.length > 0 && !flags.includes('--allow-remote'))
    throw new UsageError(
      `these stores are not on this machine: ${remote.join(', ')}`,
      'The application would consume their outbox and overwrite their data. If production does not use them, add --allow-remote.',
    );
  if (mustReset) {
    await applyApp(client, emptied(model), { ...options, database: withSlot, prune: true, deleteData: true });
    // After its directory was deleted, the node does not know of the slot.
    if (database?.url && model.tables.length > 0)
      await (await import('../../connectors/sources/index.ts')).removeSource(database);
    for (const { name } of model.sinks)
      note(`empty the destination of the sink ${name} yourself, or its old rows stay`);
    report({ odradek: 'reset' });
  }
  // The application that owns such a topic does not run on this node.
  for (const name of model.externalTopics ?? [])
    await client.admin().createTopic({
      name,
      ifNotExists: true,
      configs: model.compactedExternals?.includes(name) ? { 'cleanup.policy': 'compact' } : {},
    });
  // This node creates topics on use, so a page may have created one before it was declared.
  await applyApp(client, model, {
    ...options,
    database,
    adopt: true,
    revisions: await app.viewRevisions?.(),
  });
  await prepareDatabase(model, database);
}

/** A developer often declares a table before running its migration. The start reports any other problem. */
async function untilTablesExist(source: SourceConfig, signal: AbortSignal): Promise<void> {
  const { checkSource } = await import('../../connectors/sources/index.ts');
  for (let reported = ''; ; await sleep(nodeTimers, TABLE_POLL_MS, signal)) {
    signal.throwIfAborted();
    const problems = await checkSource(source).then(() => '', String);
    const missing = problems.match(/(?<=The table )\S+(?= does not exist)/g)?.join(', ');
    if (!missing) return;
    if (missing !== reported) note(`waiting until a migration creates ${missing}`);
    reported = missing;
  }
}

function emptied({ name, edition }: AppModel): AppModel {
  return { name, edition, topics: [], queues: [], schedules: [], tables: [], views: [], sinks: [] };
}

function printPlan(plan: Plan): void {
  // Most reloads change only code, and need not repeat the notes.
  if (plan.problems.length > 0 || plan.steps.length === 0) return;
  for (const line of planLines(plan)) say(line.replace('--prune --delete-data', '--reset'));
}
