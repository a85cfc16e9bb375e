/**
 * Makes mirrored topics writable. A promotion fences the mirror, ends the open transactions of each partition,
 * writes the final offsets of groups, and then opens all topics in one step. It can be repeated after any failure.
 */

import { isRetriable } from '../../core/client/errors.ts';
import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import {
  type CopiedLog,
  isTopicNote,
  MIRROR_STATE,
  type MirrorDescription,
  type MirroredTopic,
  NO_LEASE,
  PromoteMirror,
} from '../protocol/messages/mirror.ts';
import { Diverged } from './batches.ts';
import { chosenTopics, isChosen, notCopiedBy, type Promotion, pairsOf, type TopicChoice } from './choice.ts';
import type { SaveOptions } from './diverged-records.ts';
import { isStandby, promoteStandby } from './failover.ts';
import {
  copyGroupConfigs,
  dropOffsets,
  type GroupOffsets,
  readOffsets,
  skipFinished,
  writeOffsets,
} from './groups.ts';
import { copyLastCommits } from './last-commits.ts';
import { checkForced, checkMigration, type Findings } from './migration-checks.ts';
import { describeMirrors } from './mirror.ts';
import { checkContinuity, type Link, positionIn, sendToCopy } from './partition-copy.ts';
import type { RecordSchemas } from './record-schemas.ts';
import { MirrorError, type RemoteCluster } from './remote-cluster.ts';
import { listOf } from './schemas.ts';
import { describeHeldCut } from './standby/held-cut.ts';
import { isSwitch, type SwitchOptions, switchOver } from './switch.ts';
import { isSelectedTopic, SCHEMAS_TOPIC, TopicSync } from './topics.ts';

export interface PromoteOptions extends TopicChoice, SaveOptions, SwitchOptions {
  readonly timeoutMs: number;
  readonly isDryRun?: boolean;
  /** Makes a warning hold up the promotion. */
  readonly isStrict?: boolean | undefined;
  /** Removes the copied offsets that the source has since deleted. */
  readonly dropDeletedOffsets?: boolean | undefined;
  /** Lets producers repeat the commit of their last transaction on the source. */
  readonly copyTransactions?: boolean | undefined;
  readonly onWaiting?: (reasons: readonly string[]) => void;
}

/** The source as a promotion found it. */
interface Survey {
  readonly mirror: MirrorDescription;
  readonly warnings?: readonly string[];
  readonly topics: readonly MirroredTopic[];
  readonly offsets: readonly GroupOffsets[];
  readonly notes: readonly string[];
  readonly obstacles: readonly string[];
  /** The source's end offsets and committed offsets, each under the text that describes a change of it. */
  readonly marks: ReadonlyMap<string, string>;
}

const CONCURRENCY = 32;
const POLL_MS = 500;
/** The source must be unchanged for this long, since a lag of zero may be the pause between two writes. */
const QUIET_MS = 3_000;
/** The last look at the source outlasts an election, but must not delay the result for long if the source is gone. */
const LATE_WRITES_RETRY_MS = 10_000;

function switchFrom(source: RemoteCluster, options: PromoteOptions): Promise<Promotion> {
  const { timeoutMs } = options;
  return switchOver({
    ...options,
    source,
    promoteOnSource: (name, topics) =>
      promote({ target: source, source: undefined, name, topics, timeoutMs, ignoreSchemaIds: ['*'] }),
  });
}

/** Promotes the chosen topics that are still read-only. @throws MirrorError if they do not catch up in time */
export async function promote(options: PromoteOptions): Promise<Promotion> {
  const { source, target, name, isDryRun } = options;
  if (!source && (await isStandby(target, name))) return promoteStandby(options);
  if (source && (await isSwitch({ source, target, name }))) return switchFrom(source, options);
  const link = source && { source, target, mirror: name, epoch: NO_LEASE };
  const survey = link && (await awaitQuiet(link, options));
  if (source && !survey) return switchFrom(source, options);
  const chosen = survey?.topics ?? (await chosenTopics(options)).topics.filter(isReadOnly);
  const advance = async (endsOf: (topicId: string) => number[] | null) => {
    const topics = chosen.map(({ name, topicId }) => ({ name, topicId, endOffsets: endsOf(topicId) }));
    if (!isDryRun) await target.retry(() => target.sendAny(PromoteMirror, { topics }));
  };
  await advance(() => null);
  // Until it was fenced, the mirror may have added partitions and reported progress.
  const fenced = await describeMirrors(target, name);
  const logs = new Map<string, CopiedLog[]>(chosen.map(({ topicId }) => [topicId, []]));
  const topics = fenced.topics.filter(({ topicId }) => logs.has(topicId));
  const pairs = pairsOf(topics);
  await forEachConcurrently(pairs, CONCURRENCY, async ({ to }) => {
    // The response to the abort can be lost, so the transactions are listed first.
    const log = await target.retry(() =>
      sendToCopy(target, to, { state: isDryRun ? MIRROR_STATE.mirroring : MIRROR_STATE.stopped }),
    );
    (logs.get(to.topicId) as CopiedLog[])[to.partition] = log;
    if (!isDryRun && log.openTransactions.length > 0)
      await target.retry(() => sendToCopy(target, to, { state: MIRROR_STATE.promoting }));
  });
  const endsOf = (topicId: string) => logs.get(topicId)?.map(({ endOffset }) => endOffset) ?? [];
  const endOf = (topicId: string, partition: number) => logs.get(topicId)?.[partition]?.endOffset ?? -1;
  const notCopied = [...(survey?.notes ?? notCopiedBy(fenced.mirrors[0]))];
  if (link && survey && !isDryRun)
    notCopied.push(...(await target.retry(() => writeOffsets(link, survey.offsets, endOf))).notes);
  await advance(endsOf);
  const missing = new Map<string, number>();
  const { clock } = target.runtime;
  const deadlineMs = clock.monotonicMs() + LATE_WRITES_RETRY_MS;
  await forEachConcurrently(isDryRun ? [] : pairs, CONCURRENCY, async ({ from, to }) => {
    // Clients do not retry the rejection of a leader that has not learned of the promotion yet.
    await target.retry(() => sendToCopy(target, to, { state: MIRROR_STATE.promoted }));
    const sourceEnd = await source
      ?.retry(() => source.offsetOf(from, 'end'), deadlineMs - clock.monotonicMs())
      .catch((error: unknown) => {
        notCopied.push(`any later writes to ${from.topic}-${from.partition}: ${asError(error).message}`);
      });
    missing.set(
      to.topicId,
      (missing.get(to.topicId) ?? 0) + Math.max(0, (sourceEnd ?? 0) - endOf(to.topicId, to.partition)),
    );
  });
  if (source && options.copyTransactions && !isDryRun)
    notCopied.push(...(await copyTransactions(source, options)));
  return {
    notCopied,
    warnings: survey ? (survey.warnings ?? []) : await checkForced(options, fenced.topics, topics),
    topics: topics.map(({ name, topicId, syncedMs, lagRecords, warnings, problem }) => ({
      name,
      endOffsets: endsOf(topicId),
      abortedTransactions: (logs.get(topicId) ?? []).flatMap((log, partition) =>
        log.openTransactions.map(({ firstOffset }) => ({ partition, firstOffset })),
      ),
      syncedMs,
      missingRecords: source ? (missing.get(topicId) ?? 0) : lagRecords,
      warnings: chosen.some((each) => each.topicId === topicId && each.state === MIRROR_STATE.stopped)
        ? [...warnings, problem]
        : warnings,
    })),
  };
}

/** Includes the topics that were promoted earlier, so that repeating the command makes up for a failure. */
async function copyTransactions(source: RemoteCluster, options: PromoteOptions): Promise<string[]> {
  try {
    const { count, notes } = await source.retry(async () => {
      const promoted = (await chosenTopics(options)).topics.filter((topic) => !isReadOnly(topic));
      return copyLastCommits(source, options.target, promoted);
    }, LATE_WRITES_RETRY_MS);
    if (count > 0) options.onStep?.(`sent the last commits of ${count} transactional ids`);
    return notes;
  } catch (error) {
    if (error instanceof InvariantError) throw error;
    return [`the last commits of transactional ids: ${asError(error).message}`];
  }
}

const isReadOnly = ({ state }: MirroredTopic) => state !== MIRROR_STATE.promoted;

/** Waits until the copies are complete, and the source has been unchanged for `QUIET_MS`. Returns undefined for a standby. */
async function awaitQuiet(link: Link, options: PromoteOptions): Promise<Survey | undefined> {
  const { clock, timers } = link.target.runtime;
  const deadlineMs = clock.monotonicMs() + options.timeoutMs;
  let quiet: { readonly marks: Survey['marks']; readonly sinceMs: number } | undefined;
  const sync = new TopicSync(link);
  // The checks can repeat with each poll, but the records change only with the source.
  let recordSchemas: RecordSchemas | undefined;
  const check = async ({ mirror, topics }: Survey): Promise<Findings> => {
    const found = await checkMigration({ ...options, ...link, recordSchemas }, mirror, topics);
    recordSchemas = found.recordSchemas;
    return found;
  };
  const dropDeleted = async (survey: Survey, found: Findings): Promise<Findings> => {
    if (!options.dropDeletedOffsets || options.isDryRun || found.errors.length > 0) return found;
    const groupIds = await dropOffsets(link, found.staleOffsets, survey.topics);
    if (groupIds.length === 0) return found;
    options.onStep?.(`removed the offsets that the source has deleted, of the groups ${listOf(groupIds)}`);
    return check(survey);
  };
  let [last, findings]: [Survey?, (Findings | undefined)?] = [];
  for (; ; await sleep(timers, POLL_MS)) {
    const startMs = clock.monotonicMs();
    let obstacles: readonly string[];
    try {
      // A reversed link becomes a standby only with the first heartbeat of its process, which may just be starting.
      if (await describeHeldCut(link.target, link.mirror)) return undefined;
      const survey = await surveyOf(link, sync, options);
      const changes = [...survey.marks].filter(([what, mark]) => quiet && quiet.marks.get(what) !== mark);
      if (!quiet || changes.length > 0) quiet = { marks: survey.marks, sinceMs: clock.monotonicMs() };
      obstacles = [...changes.map(([what]) => `${what} on the source`).sort(), ...survey.obstacles];
      last = survey;
      if (obstacles.length > 0) recordSchemas = undefined;
      if (obstacles.length === 0 && survey.topics.length === 0) return survey;
      if (obstacles.length === 0 && findings && startMs - quiet.sinceMs >= QUIET_MS)
        return withFindings(survey, findings);
      // The checks run during the quiet period, so that nothing comes between the last survey and the fence.
      if (obstacles.length === 0) findings ??= await dropDeleted(survey, await check(survey));
      if (findings?.errors.length)
        throw new MirrorError(`nothing was promoted, because ${findings.errors.join('; ')}`);
      if (options.isStrict) obstacles = [...obstacles, ...(findings?.warnings ?? [])];
    } catch (error) {
      if (!isRetriable(error)) throw error;
      obstacles = [asError(error).message];
    }
    if (obstacles.length === 0) continue;
    findings = undefined;
    options.onWaiting?.(obstacles);
    if (clock.monotonicMs() < deadlineMs) continue;
    // A dry run beside live traffic never gets as far as the checks.
    const { errors = [], warnings = [] } = options.isDryRun && last ? await check(last) : {};
    const causes = new Set([...obstacles.slice(0, 5), ...errors]);
    const remarks = warnings.filter((each) => !causes.has(each)).map((each) => `. Warning: ${each}`);
    throw new MirrorError(
      `nothing was promoted, because ${[...causes].join('; ')}. Resolve that and try again, or accept a loss in single topics with --force --topic NAME${remarks.join('')}`,
    );
  }
}

function withFindings(survey: Survey, { warnings, keepsSchemas }: Findings): Survey {
  if (!keepsSchemas) return { ...survey, warnings };
  return {
    ...survey,
    topics: survey.topics.filter(({ name }) => name !== SCHEMAS_TOPIC),
    warnings: [
      ...warnings,
      `${SCHEMAS_TOPIC} stays a read-only copy, because other topics may remain on the source. Register new schemas there, and after the last topic run "odradek mirror promote --topic ${SCHEMAS_TOPIC}"`,
    ],
  };
}

async function surveyOf(link: Link, sync: TopicSync, options: PromoteOptions): Promise<Survey> {
  const { source, target } = link;
  const { mirror, topics: all, isRunning } = await chosenTopics(options);
  const topics = all.filter(isReadOnly);
  const obstacles: string[] = [];
  for (const { name, state, problem, sourceTopicId, partitions } of topics) {
    const original = source.topics.get(name);
    if (state === MIRROR_STATE.stopped) throw cannotPromote(name, problem);
    if (original?.topicId !== sourceTopicId)
      obstacles.push(`the source no longer has the topic ${name} that was copied (delete its copy)`);
    else if (original.partitions.length > partitions) obstacles.push(`${name} has new partitions`);
  }
  if (!options.isDryRun && topics.length > 0) {
    const selects = (name: string) => isSelectedTopic(mirror.topicPatterns, name) && isChosen(options, name);
    if ((await sync.run(selects, all)) && (await chosenTopics(options)).topics.length > all.length)
      obstacles.push('the source has new topics');
    obstacles.push(...sync.notes.filter(isTopicNote));
  } else obstacles.push(...mirror.notes.filter((note) => !options.topics && isTopicNote(note)));
  const marks = new Map<string, string>();
  const ends = new Map<string, number>();
  const pairs = pairsOf(topics).filter(({ from }) => source.topics.get(from.topic)?.topicId === from.topicId);
  await forEachConcurrently(pairs, CONCURRENCY, async ({ topic, from, to }) => {
    const name = `${to.topic}-${to.partition}`;
    const {
      endOffset,
      openTransactions: [open],
    } = await sendToCopy(target, to);
    const sourceEnd = await source.offsetOf(from, 'end');
    ends.set(`${to.topicId} ${to.partition}`, sourceEnd);
    marks.set(`${name} is still written`, `${sourceEnd}`);
    if (endOffset < sourceEnd && topic.state === MIRROR_STATE.promoting)
      throw cannotPromote(
        topic.name,
        `an interrupted promotion ended its copy, and the source has since accepted records in partition ${to.partition} from offset ${endOffset} on`,
      );
    if (endOffset < sourceEnd)
      obstacles.push(
        `${name} has a lag of ${sourceEnd - endOffset}${isRunning ? '' : ', and no mirror process runs'}`,
      );
    else if (open) obstacles.push(`${name} has an open transaction at offset ${open.firstOffset}`);
    else {
      const position = positionIn(
        source,
        from,
        endOffset,
        topic.sourceEpochs.find(({ partition }) => partition === to.partition),
      );
      await checkContinuity(source, position, await source.fetchOne(position)).catch((error: unknown) => {
        // The mirror may have stored a newer epoch since `topic` was read, so the next survey checks again.
        if (!(error instanceof Diverged)) throw error;
        obstacles.push(`${name}: ${error.message}`);
      });
    }
  });
  const endOf = (topicId: string, partition: number) => ends.get(`${topicId} ${partition}`) ?? -1;
  const names = new Map(topics.map(({ topicId, name }) => [topicId, name]));
  const { offsets: stored, problems } = await readOffsets(source, mirror.groupPatterns, topics, true);
  const { offsets, notes: repeats } = skipFinished(stored, endOf, names);
  // Such a group may have processed records that it has not committed yet.
  const reading = offsets.filter(
    ({ isActive, topicId, partitions }) =>
      isActive && partitions.some(({ partition, offset }) => offset < endOf(topicId, partition)),
  );
  for (const groupId of new Set(reading.map((each) => each.groupId)))
    obstacles.push(`the group ${groupId} still has members on the source`);
  for (const { groupId, topicId, partitions } of offsets)
    marks.set(
      `the group ${groupId} still commits in ${names.get(topicId)}`,
      partitions.map(({ offset }) => offset).join(),
    );
  // The copies are complete. A group that the target rejects must show now, while the promotion can still wait.
  if (obstacles.length === 0 && !options.isDryRun)
    obstacles.push(...(await writeOffsets(link, offsets, endOf)).rejections);
  return {
    mirror,
    topics,
    offsets,
    notes: [
      ...repeats,
      ...(options.isDryRun
        ? notCopiedBy(mirror)
        : [...sync.notes, ...(await copyGroupConfigs(link, mirror.groupPatterns, offsets, sync.queues))]),
    ],
    obstacles: [...obstacles.sort(), ...problems],
    marks,
  };
}

const cannotPromote = (name: string, cause: string) =>
  new MirrorError(
    `nothing was promoted, because ${name} has stopped (${cause}). Delete its copy so that it is copied again, or promote it with --force --topic ${name}`,
  );
