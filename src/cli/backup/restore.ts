/** Runs `odradek restore`. */

import type { RestoreOptions, RestorePart } from '../../backups/runner/restore/options.ts';
import {
  cancelRestore,
  LossError,
  listRestores,
  planRestore,
  REJECTION,
  type RestorePlan,
  type RestoreResult,
  runRestore,
} from '../../backups/runner/restore/restore.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { asError } from '../../core/platform/as-error.ts';
import { editionAdvice, withEdition } from '../../core/platform/editions.ts';
import { collectLessOften } from '../../core/platform/process/v8-flags.ts';
import { readOnly } from '../../core/storage/object-store/object-store.ts';
import { withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import { commandEdition, keyValues } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { sizeText } from '../partition-table.ts';
import { UsageError } from '../run.ts';
import { ProgressLine } from './progress-line.ts';
import { resultText, showPlan, summaryOf } from './restore-plan.ts';
import { type StoreArguments, withStore } from './store-options.ts';

const PROGRESS_INTERVAL_MS = 200;
const RETRY_NOTE_INTERVAL_MS = 5_000;

interface Arguments extends StoreArguments {
  readonly bootstrap: string;
  readonly json: boolean;
  readonly id: string | undefined;
  readonly topic: readonly string[] | undefined;
  readonly as: string | undefined;
  readonly until: number | undefined;
  readonly rewind: boolean | undefined;
  readonly only: readonly RestorePart[] | undefined;
  readonly group: readonly string[] | undefined;
  readonly acceptLoss: boolean | undefined;
  readonly allowGaps: boolean | undefined;
  readonly pauseSchedules: boolean | undefined;
  readonly uniqueJobIds: boolean | undefined;
  readonly overwrite: boolean | undefined;
  readonly replicationFactor: number | undefined;
  readonly config: readonly string[] | undefined;
  readonly dryRun: boolean | undefined;
  readonly status: boolean | undefined;
  readonly cancel: boolean | undefined;
}

/** Restores a backup, or lists or cancels unfinished restores. */
export async function restore(options: Arguments): Promise<void> {
  const { bootstrap, json, dryRun = false } = options;
  const connected = (work: (cluster: Cluster) => Promise<void>) =>
    withConnection(bootstrap, ({ client }) => work(client.internalCluster()));
  if (options.status) return connected((cluster) => showStatus(cluster, json));
  if (options.cancel) return connected((cluster) => cancel(cluster, options));
  if (!options.location)
    throw new UsageError('specify the location of the backup: a directory, or s3://bucket/prefix');
  const requested = withEdition(commandEdition(), 'restore', restoreOptionsOf(options));
  await withStore(options, (store) =>
    connected(async (cluster) => {
      const line = new ProgressLine();
      const onRetry = atMostEvery(RETRY_NOTE_INTERVAL_MS, ({ message }: Error) => {
        line.clear();
        note(`${message}; retrying`);
      });
      const plan = await planRestore(cluster, readOnly(store), { ...requested, onRetry }).catch(
        (error: unknown) => {
          if (!(error instanceof LossError)) throw error;
          showPlan(error.plan, json);
          if (json) sayJson(summaryOf(error.plan, undefined));
          for (const loss of error.plan.losses) note(`loss: ${loss}`);
          throw new Error(REJECTION);
        },
      );
      showPlan(plan, json);
      for (const loss of plan.losses) note(`accepted: ${loss}`);
      if (
        requested.uniqueJobIds === undefined &&
        plan.topics.some(({ config }) => config.queueGroup !== undefined)
      )
        note(`new jobs can get the ids of lost ones. ${editionAdvice('--unique-job-ids')}`);
      const result = dryRun ? undefined : await execute(cluster, plan, line, onRetry);
      if (json) sayJson(summaryOf(plan, result));
      else say(result ? resultText(plan, result) : 'this was a dry run; nothing has changed');
    }),
  );
}

function restoreOptionsOf(options: Arguments): RestoreOptions {
  const { topic: topics, as: newName, only, group: groups } = options;
  if (newName !== undefined && topics?.length !== 1)
    throw new UsageError('--as requires exactly one --topic');
  if ((groups || (only && (topics || options.overwrite))) && !only?.includes('offsets'))
    throw new UsageError(
      groups
        ? '--group requires --only offsets'
        : 'with --only, --topic and --overwrite apply only to offsets',
    );
  return {
    backupId: options.id,
    topics,
    newName,
    untilMs: options.until,
    rewind: options.rewind,
    only,
    groups,
    overwrite: options.overwrite,
    acceptLoss: options.acceptLoss,
    allowGaps: options.allowGaps,
    isThorough: options.dryRun,
    pauseSchedules: options.pauseSchedules,
    uniqueJobIds: options.uniqueJobIds,
    replicationFactor: options.replicationFactor,
    configs: keyValues(options.config ?? [], '--config'),
  };
}

async function execute(
  cluster: Cluster,
  plan: RestorePlan,
  line: ProgressLine,
  onRetry: (error: Error) => void,
): Promise<RestoreResult> {
  // This lowers the CPU time of the command from about 7.5 to 6 s per GiB.
  collectLessOften();
  const signal = interruption();
  const onProgress = atMostEvery(
    PROGRESS_INTERVAL_MS,
    ({ bytes, totalBytes }: { bytes: number; totalBytes: number }) =>
      line.show(
        `restored ${sizeText(bytes)} of ${sizeText(totalBytes)} (${Math.floor((100 * bytes) / totalBytes)} %)`,
      ),
  );
  try {
    return await runRestore(cluster, plan, { signal, onProgress, onRetry });
  } catch (cause) {
    const reason = signal.aborted ? 'it was interrupted' : asError(cause).message;
    throw new Error(
      `the restore did not complete: ${reason}. Run the command again with --id ${plan.manifest.id} to resume, or discard the copied records with "odradek restore --cancel"`,
      { cause },
    );
  } finally {
    line.clear();
  }
}

async function showStatus(cluster: Cluster, json: boolean): Promise<void> {
  const topics = (await listRestores(cluster)).map(({ name, restoreId, leaders }) => ({
    name,
    partitions: leaders.length,
    source: restoreId,
  }));
  if (json) sayJson(topics);
  else if (topics.length === 0) say('there is no unfinished restore');
  else say(table(['topic', 'partitions', 'source'], topics.map(Object.values)));
}

async function cancel(cluster: Cluster, { topic, json }: Arguments): Promise<void> {
  const names = await cancelRestore(cluster, topic);
  if (json) sayJson(names);
  else
    say(
      names.length === 0 ? 'there is no unfinished restore' : `cancelled the restore of ${names.join(', ')}`,
    );
}

/** Returns a function that calls `act` at most once per `intervalMs`, and drops the other calls. */
function atMostEvery<T>(intervalMs: number, act: (value: T) => void): (value: T) => void {
  let nextMs = 0;
  return (value) => {
    if (performance.now() < nextMs) return;
    nextMs = performance.now() + intervalMs;
    act(value);
  };
}
