/** Runs the subcommands of `odradek mirror`, and prints their results. */

import { hostname } from 'node:os';
import { ownMeter, serveEndpoint } from '../../connectors/runtime/endpoint.ts';
import type { MirrorStatus } from '../../core/client/admin/operation-types.ts';
import { asError } from '../../core/platform/as-error.ts';
import { warnOfDefault, withEdition } from '../../core/platform/editions.ts';
import { createLogger } from '../../core/platform/logging/logger.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { collectLessOften } from '../../core/platform/process/v8-flags.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { mirrorStatusOf } from '../../mirrors/client/mirrors.ts';
import { MIRROR_STATE, type MirrorsDescription } from '../../mirrors/protocol/messages/mirror.ts';
import type { PromotedTopic } from '../../mirrors/runner/choice.ts';
import type { SchemaOptions } from '../../mirrors/runner/migration-checks.ts';
import { describeMirrors, reportFailure, runMirror } from '../../mirrors/runner/mirror.ts';
import { promote as promoteTopics } from '../../mirrors/runner/promote.ts';
import { RecordSchemas } from '../../mirrors/runner/record-schemas.ts';
import type { RemoteCluster } from '../../mirrors/runner/remote-cluster.ts';
import { RemoteRegistry } from '../../mirrors/runner/remote-registry.ts';
import { readRegistry } from '../../mirrors/runner/schema-import.ts';
import {
  connectionKeys,
  type MirrorSettings,
  mirrorKeys,
  mirrorSettingsOf,
} from '../../mirrors/runner/settings.ts';
import { STANDBY_DEFAULTS } from '../../mirrors/runner/standby/follower.ts';
import { verifyMigration, verify as verifyTopics } from '../../mirrors/runner/verify.ts';
import { ProgressLine } from '../backup/progress-line.ts';
import { overridesOf, withConfigFile, withHealthCheck } from '../connector.ts';
import { interruption } from '../interrupt.ts';
import { note, say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import { type SourceOptions, sourceRegistryUrl, withClusters, withTarget } from './clusters.ts';
import { failoverLines, reverseLink, type SaveFlags, saveOptionsOf } from './failover.ts';
import { NEVER_FOLLOWED, sourceLines, standbyLines } from './standby.ts';
import { cancel, switchLines } from './switch.ts';

export interface Options extends SourceOptions {
  readonly json: boolean;
  readonly config?: string | undefined;
  readonly name?: string | undefined;
  readonly topic?: string[] | undefined;
  readonly strict?: boolean | undefined;
  readonly requireSchemas?: boolean | undefined;
  readonly ignoreSchemaIds?: string[] | undefined;
}

interface PromoteOptions extends Options, SaveFlags {
  readonly timeout?: number | undefined;
  readonly force?: boolean | undefined;
  readonly dropDeletedOffsets?: boolean | undefined;
  readonly copyTransactions?: boolean | undefined;
  readonly cancel?: boolean | undefined;
  readonly drain?: number | undefined;
  readonly waitForJobs?: number | undefined;
  readonly dryRun?: boolean | undefined;
}

const DEFAULT_NAME = 'default';
const MIB = 1024 * 1024;
const PROGRESS_MS = 10_000;
const NEVER_COPIED =
  'users, ACLs, quotas, broker configs, transactional ids (see promote --copy-transactions), internal topics, and the topic configs for replication, flushing and tiered storage';

/** Runs `odradek mirror run`. */
export function run(options: Options): Promise<void> {
  return withConfigFile('mirror', options.config, (keys) => {
    const settings = { ...mirrorSettingsOf(keys), ...overridesOf(options, Object.keys(mirrorKeys)) };
    const logger = createLogger({ level: 'info' });
    return withHealthCheck(logger, () => copy(options.bootstrap, settings, logger));
  });
}

/**
 * Runs a command with the name, source and edition from the config file. The file's `topic` does not apply, because the
 * command selects among the topics that the mirror has copied.
 */
export const withConnectionKeys =
  <Given extends Options>(command: (options: Given) => Promise<void>) =>
  (options: Given): Promise<void> =>
    withConfigFile('mirror', options.config, (keys) => {
      const names = Object.keys(connectionKeys);
      const settings = mirrorSettingsOf(keys);
      return command({
        ...withEdition(settings.edition, 'migration', options),
        ...overridesOf(settings, names),
        ...overridesOf(options, names),
      });
    });

/** Runs `odradek mirror verify`. */
export const verify = withConnectionKeys(compare);
/** Runs `odradek mirror promote`. */
export const promote = withConnectionKeys(makeWritable);
/** Runs `odradek mirror reverse`. */
export const reverse = withConnectionKeys<Options & SaveFlags>(reverseLink);

/** A standby also deletes topics and replaces users and ACLs, so an existing mirror never becomes one by default. */
async function withStandbyDefault(
  bootstrap: string,
  settings: MirrorSettings,
  logger: Logger,
): Promise<MirrorSettings> {
  const { edition, standby, from = '', name = DEFAULT_NAME } = settings;
  if (standby !== undefined || !/^\s*wss?:/.test(from)) return settings;
  if (edition === undefined) {
    warnOfDefault(
      logger,
      { name },
      'After a promotion of this mirror, finished jobs run again, and transactions and ACLs can be incomplete',
      '--standby or --no-standby',
    );
    return settings;
  }
  const { standbys = [], topics } = await withTarget(bootstrap, (target) => describeMirrors(target, name));
  // `mirror reverse` prepares a standby. It dates its copies to the promotion, and they have not been in sync since.
  const isReversed = topics.some(
    ({ state, syncedMs, createdMs, lineage }) =>
      state !== MIRROR_STATE.promoted && syncedMs < 0 && createdMs <= lineage.restoredMs,
  );
  const isStandby = isReversed || standbys.some(({ mirror }) => mirror === name);
  if (!isStandby && (topics.length > 0 || !settings.topic.includes('*')))
    throw new UsageError(
      `the mirror ${name} ${topics.length > 0 ? 'exists and is not a standby' : 'selects topics'}, so the edition requires --standby or --no-standby; a standby also follows all users and ACLs`,
    );
  return withEdition(edition, 'mirror', settings);
}

async function copy(bootstrap: string, given: MirrorSettings, logger: Logger): Promise<void> {
  const settings = await withStandbyDefault(bootstrap, given, logger);
  const { name = DEFAULT_NAME, topic, excludeTopic, group, excludeGroup, throttle } = settings;
  const wrong = [...topic, ...excludeTopic].find(
    (pattern) => !/^[\w.*-]{1,249}$/.test(pattern) || pattern === '.*',
  );
  if (wrong !== undefined)
    throw new UsageError(
      `"${wrong}" is not a topic pattern: use a name in which * matches any text, and repeat the option for several`,
    );
  const { deleteDelay, hold } = settings;
  if (!settings.standby && (deleteDelay ?? hold) !== undefined)
    throw new UsageError('--delete-delay and --hold require --standby');
  const standby = settings.standby
    ? {
        deleteDelayMs: deleteDelay === undefined ? STANDBY_DEFAULTS.deleteDelayMs : deleteDelay * 1000,
        holdMs: hold === undefined ? STANDBY_DEFAULTS.holdMs : hold * 1000,
      }
    : undefined;
  collectLessOften();
  let last = { atMs: performance.now(), bytes: 0, intervalMs: PROGRESS_MS / 5 };
  const onProgress = (description: MirrorsDescription, bytes: number) => {
    const elapsedMs = performance.now() - last.atMs;
    if (elapsedMs < last.intervalMs) return;
    const mirrors = mirrorStatusOf(description);
    const topics = mirrors.flatMap((mirror) => mirror.topics.filter(({ state }) => state !== 'promoted'));
    const progress = {
      topics: topics.length,
      stopped: topics.filter(({ state }) => state === 'stopped').length,
      lagRecords: topics.reduce((sum, { lagRecords }) => sum + lagRecords, 0),
      lagSeconds: Math.max(0, ...topics.map(({ lagSeconds }) => lagSeconds)),
      recoveryPointSeconds: mirrors[0]?.standby?.recoveryPointSeconds,
      mibPerSecond: Number(((Math.max(0, bytes - last.bytes) / MIB / elapsedMs) * 1000).toFixed(2)),
    };
    logger.info(progress, 'Mirroring');
    last = { atMs: performance.now(), bytes, intervalMs: PROGRESS_MS };
  };
  const meter = ownMeter();
  const endpoint = await serveEndpoint(meter, settings);
  try {
    await withClusters(
      { ...settings, bootstrap },
      (clusters) => {
        logger.info(
          { source: clusters.source.address, neverCopied: standby ? NEVER_FOLLOWED : NEVER_COPIED },
          'Starting the mirror',
        );
        // Containers can share a host name and a process id.
        const unique = Buffer.from(clusters.target.runtime.random.bytes(4)).toString('hex');
        const signal = interruption();
        signal.addEventListener('abort', () => {
          endpoint.isReady = false;
        });
        return runMirror({
          ...clusters,
          name,
          holder: `${hostname().slice(0, 200)}/${process.pid}/${unique}`,
          topics: { include: topic, exclude: excludeTopic },
          groups: { include: group, exclude: excludeGroup },
          replicationFactor: settings.replicationFactor,
          bytesPerSecond: throttle && throttle * MIB,
          standby,
          signal,
          logger,
          meter,
          onStarted() {
            endpoint.isReady = true;
          },
          onProgress,
        });
      },
      reportingFailures(name),
    );
  } finally {
    endpoint.close();
  }
}

/** Connects to the target, and leaves an error there for `connectors list` and the console. */
const reportingFailures =
  (name: string): typeof withTarget =>
  (bootstrap, work) =>
    withTarget(bootstrap, (target) =>
      work(target).catch(async (error: unknown) => {
        await reportFailure(target, name, asError(error).message);
        throw error;
      }),
    );

/** Runs `odradek mirror status`. */
export async function status({ bootstrap, json, name }: Options): Promise<void> {
  const [mirrors, ofSource] = await withTarget(bootstrap, async (target) => [
    mirrorStatusOf(await describeMirrors(target, name ?? null)),
    json || name !== undefined ? [] : await sourceLines(target),
  ]);
  const neverCopied = mirrors.every(({ standby }) => standby) ? NEVER_FOLLOWED : NEVER_COPIED;
  if (name !== undefined && mirrors.length === 0)
    throw new Error(`there is no mirror "${name}"; "odradek mirror status" lists the mirrors`);
  if (json) sayJson(mirrors);
  else if (mirrors.length === 0) say('No mirror writes to this cluster. "odradek mirror run" starts one.');
  else say(`${mirrors.map(statusText).join('\n\n')}\n\nNever copied: ${neverCopied}.`);
  for (const line of ofSource) say(line);
}

function statusText(mirror: MirrorStatus): string {
  const { name, source, activeProcess, failure, topics, notCopied } = mirror;
  const cause = failure
    ? ` (failed: ${failure.message ?? 'it has crashed, or cannot reach this cluster'})`
    : '';
  const rows = topics.map(({ name, partitions, state, lagRecords, lagSeconds }) =>
    state === 'promoted'
      ? [name, partitions, state, null, null]
      : [name, partitions, state, lagRecords, lagSeconds.toFixed(1)],
  );
  const remarks = topics.flatMap(({ name, state, problem, warnings }) => [
    ...(state === 'stopped'
      ? [`${name} has stopped: ${problem}. Delete the copy to start again, or promote it with --force.`]
      : []),
    ...(state === 'retrying' ? [`${name} is retrying: ${problem}`] : []),
    ...(state === 'promoting'
      ? [`The promotion of ${name} is unfinished; run "odradek mirror promote" again.`]
      : []),
    ...warnings.map((warning) => `Warning for ${name}, ${warning}`),
  ]);
  return [
    printable(
      `Mirror ${name} from ${source}: ${activeProcess ? `running as ${activeProcess}` : 'not running'}${cause}`,
    ),
    table(['TOPIC', 'PARTITIONS', 'STATE', 'LAG', 'SECONDS'], rows),
    ...[...standbyLines(mirror), ...remarks, ...notCopied.map((text) => `Not copied: ${text}`)].map((line) =>
      printable(line),
    ),
  ].join('\n');
}

function schemaOptionsOf(options: Options): SchemaOptions {
  const { requireSchemas, ignoreSchemaIds } = options;
  const url = sourceRegistryUrl(options);
  return {
    requireSchemas,
    ignoreSchemaIds,
    readRegistry: url === undefined ? undefined : () => readRegistry(new RemoteRegistry({ url })),
  };
}

async function compare(options: Options): Promise<void> {
  const line = new ProgressLine();
  let compared = 0;
  const onRecords = (count: number) => {
    compared += count;
    line.show(`compared ${compared} records`);
  };
  const choice = {
    name: options.name ?? DEFAULT_NAME,
    topics: options.topic,
    ...schemaOptionsOf(options),
    recordSchemas: new RecordSchemas(),
  };
  const { results, warnings, errors } = await withClusters(options, async (clusters) => ({
    results: await verifyTopics({ ...clusters, ...choice, onRecords }),
    ...(await verifyMigration({ ...clusters, ...choice })),
  })).finally(() => line.clear());
  const rows = results.map((each) => [
    each.topic,
    each.partition,
    each.records,
    each.endOffset,
    each.notCopied,
    each.difference ?? 'equal',
  ]);
  if (options.json) sayJson(results);
  else say(table(['TOPIC', 'PARTITION', 'RECORDS', 'COPIED-TO', 'NOT-COPIED', 'RESULT'], rows));
  for (const warning of warnings) note(printable(`Warning: ${warning}`));
  const failed = results.filter(({ difference }) => difference !== null).length;
  if (failed > 0)
    throw new Error(
      `${failed} of ${results.length} partitions differ from the source, or could not be compared`,
    );
  if (errors.length > 0) throw new Error(errors.join('; '));
  if (options.strict && warnings.length > 0)
    throw new Error('the records are equal, but --strict allows no warning');
}

async function makeWritable(options: PromoteOptions): Promise<void> {
  const { name = DEFAULT_NAME, timeout = 300, force = false, dryRun = false } = options;
  if (options.cancel) return await cancel(options, name);
  if (!force && !options.from)
    throw new UsageError('give the source with --from, or add --force if it is lost');
  if (force && options.strict)
    throw new UsageError('--strict checks the source, which --force does not contact');
  let notedMs = Number.NEGATIVE_INFINITY;
  const onWaiting = (reasons: readonly string[]) => {
    if (performance.now() - notedMs < PROGRESS_MS / 2) return;
    notedMs = performance.now();
    note(
      `waiting: ${reasons.slice(0, 3).join('; ')}${reasons.length > 3 ? `; and ${reasons.length - 3} more` : ''}`,
    );
  };
  const work = (target: RemoteCluster, source?: RemoteCluster) =>
    promoteTopics({
      target,
      source,
      name,
      topics: options.topic,
      timeoutMs: timeout * 1000,
      isDryRun: dryRun,
      ...saveOptionsOf(options),
      drainMs: options.drain === undefined ? undefined : options.drain * 1000,
      jobWaitMs: (options.waitForJobs ?? 0) * 1000,
      onStep: note,
      isStrict: options.strict,
      ...schemaOptionsOf(options),
      dropDeletedOffsets: options.dropDeletedOffsets,
      copyTransactions: options.copyTransactions,
      onWaiting,
    });
  const result = await (force
    ? withTarget(options.bootstrap, work)
    : withClusters(options, ({ target, source }) => work(target, source)));
  if (options.json) sayJson({ forced: force, dryRun, ...result });
  else if (result.topics.length === 0 && !result.switched)
    say(
      [
        'No topic is left to promote.',
        ...result.notCopied.map((text) => printable(`Not copied: ${text}`)),
      ].join('\n'),
    );
  else if (force && result.failover)
    say(
      failoverLines(result, result.failover, dryRun)
        .map((line) => printable(line))
        .join('\n'),
    );
  else {
    const lines = [
      ...result.topics.flatMap((topic) => promotedLines(topic, force, dryRun)),
      ...result.notCopied.map((text) => `Not copied: ${text}`),
    ];
    if (force)
      lines.push(
        'Groups continue at their last copied offsets, and may read records again. A transaction that spans partitions may be incomplete.',
      );
    if (result.switched) lines.push(...switchLines(result.switched, dryRun));
    else if (!dryRun) lines.push('The source is not locked: keep all clients away from these topics there.');
    say(lines.map((line) => printable(line)).join('\n'));
  }
  if (!options.json) for (const warning of result.warnings ?? []) say(printable(`Warning: ${warning}`));
  // The source of a switch is frozen, and the mirror's last report of its lag is older than the final cut.
  const late =
    force || result.switched
      ? []
      : result.topics.filter(
          ({ missingRecords, abortedTransactions }) => missingRecords + abortedTransactions.length > 0,
        );
  if (late.length > 0)
    throw new Error(
      `the topics are promoted, but a client has meanwhile written to ${late.map(({ name }) => name).join(', ')} on the source; stop it, and run "odradek mirror verify" to locate the records`,
    );
}

function promotedLines(
  { name, endOffsets, abortedTransactions, syncedMs, missingRecords, warnings }: PromotedTopic,
  isForced: boolean,
  isDryRun: boolean,
): string[] {
  const since =
    syncedMs < 0
      ? 'the first copy was incomplete, so any later offset'
      : `what the source accepted after ${new Date(syncedMs).toISOString()}`;
  // The lag of a topic that was never fetched is unknown.
  const lag = syncedMs < 0 && missingRecords === 0 ? '' : ` (last known lag: ${missingRecords} records)`;
  return [
    `${isDryRun ? 'Would promote' : 'Promoted'} ${name} at the offsets ${endOffsets.join(', ')}.`,
    ...(isForced ? [`  May be lost: ${since}${lag}.`] : []),
    ...abortedTransactions.map(
      ({ partition, firstOffset }) =>
        `  ${isDryRun ? 'Would abort' : 'Aborted'} the open transaction at offset ${firstOffset} of partition ${partition}.`,
    ),
    ...warnings.map((warning) => `  Warning: ${warning}`),
  ];
}
