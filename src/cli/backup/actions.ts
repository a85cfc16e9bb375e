/** Runs the subcommands of `odradek backup`. */

import { setMaxListeners } from 'node:events';
import { listBackupIds, newestBackups } from '../../backups/runner/catalog.ts';
import { createBackup } from '../../backups/runner/create.ts';
import { listBackups, summaryOf, type Verification, verifyBackup } from '../../backups/runner/inspect.ts';
import type { BackupGap } from '../../backups/runner/manifest.ts';
import { pruneBackups } from '../../backups/runner/prune.ts';
import { silentLogger } from '../../core/client/cluster/rpc.ts';
import { asError } from '../../core/platform/as-error.ts';
import { installNativeCrc32c } from '../../core/platform/crypto/crc32c.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { crc32cJs, setCrc32c } from '../../core/protocol/bytes/crc32c.ts';
import { withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import type { CommonOptions } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { sizeText } from '../partition-table.ts';
import { UsageError } from '../run.ts';
import { ProgressLine } from './progress-line.ts';
import { type StoreArguments, withBareStore, withStore } from './store-options.ts';

const MIB = 2 ** 20;
const DAY_MS = 86_400_000;

type BackupArguments = CommonOptions & StoreArguments;

interface CreateArguments extends BackupArguments {
  readonly full: boolean;
  readonly excludeTopic: readonly string[] | undefined;
  readonly allowGaps: boolean;
  readonly newLocation: boolean;
  readonly throttle: number | undefined;
  readonly concurrency: number | undefined;
}

interface VerifyArguments extends BackupArguments {
  readonly id: readonly string[] | undefined;
  readonly all: boolean | undefined;
  readonly quick: boolean;
}

interface PruneArguments extends BackupArguments {
  readonly keepLast: number | undefined;
  readonly keepDays: number | undefined;
  readonly id: readonly string[] | undefined;
  readonly dryRun: boolean;
}

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

const gapLine = ({ topic, partition, baseOffset, endOffset }: BackupGap): string =>
  `  gap: offsets ${baseOffset} to ${endOffset - 1} of ${topic}-${partition} were corrupt in the cluster`;

/** Runs `odradek backup create`. */
export async function create(options: CreateArguments): Promise<void> {
  const { bootstrap, json, full, throttle, concurrency, excludeTopic = [], allowGaps, newLocation } = options;
  const invalid = excludeTopic.find((pattern) => !/^([\w.-]+|[\w.-]*\*)$/.test(pattern));
  if (invalid !== undefined)
    throw new UsageError(`--exclude-topic must be a topic name, or a prefix followed by *, not "${invalid}"`);
  const line = new ProgressLine();
  // All requests in flight listen to one abort signal, which Node.js would report as a leak.
  setMaxListeners(0);
  const signal = interruption();
  const startedMs = performance.now();
  const manifest = await withBareStore(options, (store) =>
    withConnection(bootstrap, ({ client }) =>
      createBackup({
        cluster: client.internalCluster(),
        store,
        signal,
        concurrency,
        allowGaps,
        isFull: full,
        isNewLocation: newLocation,
        excludedTopics: excludeTopic,
        bytesPerSecondMax: throttle && throttle * MIB,
        onProgress: ({ partitions, copiedPartitions, copiedBytes, remainingBytes }) => {
          const rate = sizeText(Math.round((1000 * copiedBytes) / (performance.now() - startedMs)));
          const bytes = `${sizeText(copiedBytes)} of about ${sizeText(copiedBytes + remainingBytes)}`;
          line.show(`${bytes}, ${rate}/s, ${copiedPartitions} of ${partitions} partitions`);
        },
        onWarning: (message) => {
          line.clear();
          note(message);
        },
      })
        .catch((cause: unknown) => {
          const reason = signal.aborted
            ? `it was interrupted; run the command again${full ? ' without --full' : ''} to resume`
            : asError(cause).message;
          throw new Error(`the backup did not complete: ${reason}`, { cause });
        })
        .finally(() => line.clear()),
    ),
  );
  const summary = summaryOf(manifest);
  const { id, topics, sizeBytes, addedBytes, gaps, excludedTopics } = summary;
  if (json) return sayJson(summary);
  say(
    `created backup ${id}: ${counted(topics, 'topic')}, ${sizeText(sizeBytes)}, of which ${sizeText(addedBytes)} is new`,
  );
  if (excludedTopics.length > 0) say(`  excluded: ${excludedTopics.join(', ')}`);
  for (const gap of gaps) say(gapLine(gap));
}

/** Runs `odradek backup list`. */
export function list(options: BackupArguments): Promise<void> {
  return withStore(options, async (store) => {
    const backups = await listBackups(store);
    if (options.json) return sayJson(backups);
    if (backups.length === 0) return say(`${printable(store.location)} has no backups`);
    const rows = backups.map((backup) => {
      if (backup.state === 'unreadable') return [backup.id, backup.state];
      const { id, state, timeMs, clusterId, topics, sizeBytes, addedBytes } = backup;
      return [
        id,
        state,
        new Date(timeMs).toISOString(),
        clusterId,
        topics,
        sizeText(sizeBytes),
        sizeText(addedBytes),
      ];
    });
    say(table(['id', 'state', 'time', 'cluster', 'topics', 'size', 'new'], rows));
    for (const backup of backups) {
      if (backup.state === 'unreadable') note(backup.problem);
      else if (backup.gaps.length > 0)
        note(
          `the backup ${backup.id} has ${counted(backup.gaps.length, 'gap')}; "odradek backup verify" names them`,
        );
    }
  });
}

/** Runs `odradek backup verify`. */
export function verify(options: VerifyArguments): Promise<void> {
  return withStore(options, async (store) => {
    // An unreadable manifest may be the newest of its cluster.
    const newest = () =>
      newestBackups(store).then(({ byCluster, unreadable }) => [...byCluster.values(), ...unreadable]);
    const ids = options.id ?? (await (options.all ? listBackupIds(store) : newest()));
    if (ids.length === 0) throw new Error(`${store.location} has no complete backup`);
    const line = new ProgressLine();
    await installNativeCrc32c({ js: crc32cJs, install: setCrc32c }, silentLogger);
    const valid = new Set<string>();
    const onProgress = (done: number, total: number) =>
      line.show(`verified ${sizeText(done)} of ${sizeText(total)}`);
    const results: Verification[] = [];
    for (const id of ids) {
      const result = await verifyBackup(store, id, { isQuick: options.quick, valid, onProgress }).finally(
        () => line.clear(),
      );
      results.push(result);
      if (!options.json)
        say([verificationText(result, options.quick), ...result.gaps.map(gapLine).map(printable)].join('\n'));
    }
    if (options.json) sayJson(results);
    if (results.some(({ problems }) => problems.length > 0))
      throw new Error(
        'later backups may share these objects; run "odradek backup create --full" for one that does not',
      );
  });
}

function verificationText({ id, objects, sizeBytes, problems }: Verification, isQuick: boolean): string {
  if (problems.length === 0)
    return `backup ${id} ${isQuick ? 'passed the quick check' : 'is valid'}: ${counted(objects, 'object')}, ${sizeText(sizeBytes)}`;
  const lines = problems.map(({ contents, message }) => printable(`  ${contents}: ${message}`));
  return [`backup ${id} has ${counted(problems.length, 'missing or corrupt object')}:`, ...lines].join('\n');
}

/** Runs `odradek backup prune`. */
export async function prune(options: PruneArguments): Promise<void> {
  const { keepLast, keepDays, id: ids, dryRun: isDryRun } = options;
  if (keepLast === undefined && keepDays === undefined && ids === undefined)
    throw new UsageError('specify --keep-last, --keep-days or --id');
  const keepMs = keepDays && keepDays * DAY_MS;
  await installNativeCrc32c({ js: crc32cJs, install: setCrc32c }, silentLogger);
  const pruned = await withStore(options, (store) =>
    pruneBackups(store, { nowMs: Date.now(), keepLast, keepMs, ids, isDryRun }),
  );
  if (options.json) return sayJson({ ...pruned, isDryRun });
  for (const warning of pruned.warnings) note(warning);
  const verb = isDryRun ? 'would remove' : 'removed';
  for (const id of pruned.removed) say(`${verb} backup ${id}`);
  say(
    `${verb} ${counted(pruned.deletedObjects, 'object')} (${sizeText(pruned.deletedBytes)}), keeping ${counted(pruned.kept.length, 'backup')}`,
  );
}
