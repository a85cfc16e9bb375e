/** The child process of `odradek dev FILE`: applies and runs one version of an application. */

import { applyApp } from '../../app/apply/apply.ts';
import { prepareDatabase } from '../../app/apply/database.ts';
import { planLines } from '../../app/apply/plan-text.ts';
import type { Plan } from '../../app/apply/types.ts';
import type { AppModel } from '../../app/model.ts';
import type { AnyApp } from '../../app/types.ts';
import type { Odradek } from '../../client/node.ts';
import { createLogger, prettyStream } from '../../platform/logging/logger.ts';
import { withConnection } from '../connection.ts';
import { credentialsOf } from '../credentials.ts';
import { DEFAULT_BOOTSTRAP as bootstrap } from '../options.ts';
import { note, say } from '../output.ts';
import { MultilineError, run } from '../run.ts';
import { onStopSignal } from '../stop-requests.ts';
import { loadApp } from './load.ts';
import { type DevReport, STOP_TIMEOUT_MS } from './reloader.ts';
import { explained, runUntilStopped } from './serve.ts';

const SHUTDOWN = { timeoutMs: STOP_TIMEOUT_MS - 1_000 };
const RESET_ADVICE =
  'If the stored data does not fit the declaration, start "odradek dev" once with --reset, which deletes the data of this application.';

/** Runs until the parent disconnects or a part fails, and then exits. */
export async function develop([, file = '', reset]: readonly string[]): Promise<never> {
  const signal = stopSignal();
  await run('odradek', async () => {
    const app = await loadApp(file);
    try {
      signal.throwIfAborted();
      await withConnection(bootstrap, ({ client }) => prepare(client, app, reset !== undefined, signal));
      const logger = createLogger({ level: 'warn', stream: await prettyStream() });
      const client = { bootstrap, logger, ...credentialsOf(process.env) };
      await runUntilStopped(
        app,
        { client, signal },
        () => report({ odradek: 'running', name: app.name }),
        SHUTDOWN,
      );
    } catch (error) {
      if (signal.aborted) return;
      const failure = explained(error, bootstrap);
      const mayNeedReset =
        failure instanceof MultilineError && /^(BLOCKED|PART_FAILED)$/.test(Object(error).code);
      throw mayNeedReset ? new MultilineError(`${failure.message}\n${RESET_ADVICE}`) : failure;
    }
  });
  process.exit();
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

async function prepare(client: Odradek, app: AnyApp, mustReset: boolean, signal: AbortSignal): Promise<void> {
  const model = await app.describe();
  const database = app.sourceConfig();
  const options = { signal, onPlan: printPlan, onProgress: note };
  if (mustReset) {
    // A declaration without its last table no longer names the database that has the slot.
    const withSlot = database ?? { url: process.env.DATABASE_URL ?? '' };
    await applyApp(client, emptied(model), { ...options, database: withSlot, prune: true, deleteData: true });
    // After its directory was deleted, the node does not know of the slot.
    if (database?.url && model.tables.length > 0)
      await (await import('../../connectors/sources/index.ts')).removeSource(database);
    report({ odradek: 'reset' });
  }
  // This node creates topics on use, so a page may have created one before it was declared.
  await applyApp(client, model, { ...options, database, adopt: true });
  await prepareDatabase(model, database);
}

function emptied({ name, edition }: AppModel): AppModel {
  return { name, edition, topics: [], queues: [], schedules: [], tables: [], views: [], sinks: [] };
}

function printPlan(plan: Plan): void {
  if (plan.problems.length === 0) for (const line of planLines(plan)) say(line);
}
