/** Computes the whole result of a restore: the records of every topic, and the place of every consumer. */

import { addTo } from '../../../core/client/grouping.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { firstOffsetOf } from '../../../core/cluster/metadata/sections/topics.ts';
import { findApps, type StreamsApp } from '../../../core/cluster/metadata/streams-apps.ts';
import { forEachConcurrently } from '../../../core/platform/worker-pool.ts';
import type { ReadableObjectStore } from '../../../core/storage/object-store/object-store.ts';
import { bytesOf, type PartitionBackup } from '../manifest.ts';
import { finishDeadJobs } from './dead-jobs.ts';
import { allowForRemovals } from './dead-letters.ts';
import { examineTopics, type Findings } from './findings.ts';
import { type GroupPlan, Horizon, isSinkIn, planGroups } from './group-plan.ts';
import type { Backup, History } from './history.ts';
import type { RestoreOptions } from './options.ts';
import { pauseWarnings } from './pauses.ts';
import { rewoundSource, type StateSource, tornState } from './streams-apps.ts';
import { emptyPartition, type PartitionPlan, type SurveyContext, surveyPartition } from './survey.ts';
import type { Target } from './target.ts';
import type { TargetFacts } from './target-facts.ts';
import { listOf, planSettings, SCHEMAS_TOPIC, type TopicPlan, type TopicSettings } from './topic-plan.ts';

/** Each survey of a large partition reads up to 24 MiB ahead. */
const SURVEYS_AT_ONCE = 8;
/** Records that retention will delete within this time cause a warning. */
const EXPIRY_WARNING_MS = 3_600_000;

/** The topics and groups after a restore. */
export interface Contents extends Findings {
  readonly topics: readonly TopicPlan[];
  readonly groups: readonly GroupPlan[];
}

/** Where the records of a topic come from. */
interface Source {
  readonly topic: TopicSettings;
  readonly restoreId: string;
  /** Undefined if the topic is restored empty. */
  readonly partitions: readonly PartitionBackup[] | undefined;
  readonly untilMs?: number | undefined;
  readonly earlier?: readonly PartitionBackup[] | undefined;
}

/** Reads the backups as far as the plan requires. @throws RestoreError, ObjectStoreError */
export async function planContents(
  connection: { readonly target: Target; readonly store: ReadableObjectStore },
  history: History,
  target: TargetFacts,
  options: RestoreOptions,
): Promise<Contents> {
  const { image } = history.backup;
  const concerned = new Map<string, string[]>();
  const settings = planSettings(history.backup, target, options, (text, topic) =>
    addTo(concerned, text, topic),
  );
  const isCopy = options.newName !== undefined;
  const context: SurveyContext = {
    ...connection,
    commitTimes: commitTimesIn(image),
    allowGaps: options.allowGaps === true,
    isThorough: options.isThorough === true || options.allowGaps === true,
    keepsDeadLetters: !isCopy && [...image.groups.keys()].some((groupId) => isSinkIn(image, groupId)),
  };
  const sources = new Sources(history);
  const planned = await survey(
    context,
    target,
    settings.map((topic) => sources.requested(topic)),
  );
  // A backup that ends before the point in time has no later progress.
  const { untilMs = Number.POSITIVE_INFINITY } = history;
  const isRewound = options.rewind === true && untilMs < history.backup.manifest.timeMs;
  const horizon = new Horizon(planned.values(), isRewound ? untilMs : undefined);
  const apps = new Map<string, StreamsApp & { readonly source: StateSource }>();
  const torn: string[] = [];
  const names = new Set(planned.keys());
  for (const app of isCopy ? [] : findApps(image, target)) {
    if (![...app.inputs, ...app.internalTopics].some((name) => names.has(name))) continue;
    const problem = tornState(app, names, history.backup, target);
    if (problem) torn.push(problem);
    const source = problem ? 'backup' : sourceOf(app, history, planned, horizon);
    apps.set(app.id, { ...app, source });
    if (source === 'backup') continue;
    const internal = app.internalTopics.flatMap((name) => planned.get(name) ?? []);
    for (const [name, topic] of await survey(
      context,
      target,
      internal.map((each) => sources.rewound(each, source)),
    ))
      planned.set(name, topic);
  }
  const surveyed = new Map(planned);
  for (const [name, topic] of surveyed) planned.set(name, allowForRemovals(topic, surveyed, image, horizon));
  const topics = [...planned.values()];
  const found = examineTopics({ history, target, options, topics });
  const {
    groups: placed,
    losses,
    deleted,
  } = isCopy
    ? { groups: [], losses: [], deleted: [] }
    : planGroups({ history, target, topics: planned, horizon, apps, restoresDeleted: isRewound });
  const { groups, warnings: deadWarnings } = horizon.rewinds
    ? await finishDeadJobs(context, history, planned, placed)
    : { groups: placed, warnings: [] };
  const warnings = [
    ...Array.from(concerned, ([text, names]) => `${text}: ${listOf(names)}`),
    ...found.warnings,
    ...(horizon.rewinds && !isRewound ? rewindWarning(groups, history) : []),
    ...aheadWarning(groups, history),
    ...(isRewound ? [] : deletedWarning(deleted)),
    ...deadWarnings,
    ...(await pauseWarnings(connection.target, history, topics, groups)),
  ];
  // A copy replaces nothing and has no consumers.
  if (isCopy && !topics.some(({ replaces }) => replaces))
    return { topics, groups, warnings: [...warnings, ...found.losses], losses: [] };
  return { topics, groups, warnings, losses: [...found.losses, ...torn, ...losses] };
}

function rewindWarning(groups: readonly GroupPlan[], { backup }: History): string[] {
  const rewound = groups.filter(({ kind, repeated }) => kind === 'group' && repeated > 0);
  if (rewound.length === 0) return [];
  return [
    `These groups will process records again, because they may have written records that are not restored: ${listOf(rewound.map(({ groupId }) => groupId))}. ` +
      `If one writes to no restored topic, move it forward afterwards with --id ${backup.manifest.id} --only offsets --group GROUP --overwrite`,
  ];
}

function aheadWarning(groups: readonly GroupPlan[], { earlier }: History): string[] {
  const names = groups.flatMap(({ groupId, ahead = 0 }) => (ahead > 0 ? `${groupId} (up to ${ahead})` : []));
  if (names.length === 0) return [];
  const since = earlier ? new Date(earlier.manifest.timeMs).toISOString() : 'the start of their logs';
  return [
    `These consumers will not get the jobs or records that were waiting at the point in time and have been processed since: ${listOf(names)}. ` +
      `The backups do not show which those are. To repeat all their work since ${since}, add --rewind`,
  ];
}

function deletedWarning(groupIds: readonly string[]): string[] {
  if (groupIds.length === 0) return [];
  return [
    `The offsets of these groups were deleted, possibly after the point in time, and are not restored: ${listOf(groupIds)}. ` +
      'To restore those of the earlier backup, add --rewind',
  ];
}

function sourceOf(
  app: StreamsApp,
  history: History,
  planned: ReadonlyMap<string, TopicPlan>,
  horizon: Horizon,
): StateSource {
  const { image } = history.backup;
  if (!app.inputs.some((name) => planned.has(name)) && !horizon.rewinds) return 'backup';
  if (!app.internalTopics.every((name) => planned.has(name))) return 'start';
  const commits = [...(image.groups.get(app.id)?.offsets.values() ?? [])].flatMap((each) => [
    ...each.values(),
  ]);
  return commits.every((commit) => horizon.covers(commit)) ? 'backup' : rewoundSource(app, history);
}

/** Finds the records of topics in the backups. */
class Sources {
  readonly #history: History;
  readonly #later: ReadonlyMap<string, Backup['manifest']['topics'][number]>;
  readonly #earlier: ReadonlyMap<string, Backup['manifest']['topics'][number]>;

  constructor(history: History) {
    const byName = (backup: Backup | undefined) =>
      new Map(backup?.manifest.topics.map((topic) => [topic.name, topic]));
    this.#history = history;
    this.#later = byName(history.backup);
    this.#earlier = byName(history.earlier);
  }

  requested(topic: TopicSettings): Source {
    const { backup, earlier, untilMs } = this.#history;
    const { name, id } = topic.source;
    const whole = {
      topic,
      restoreId: `${name} from ${backup.manifest.id}`,
      partitions: this.#later.get(name)?.partitions,
    };
    // Record timestamps may precede the registration of their schema, so the schemas are always restored whole.
    if (untilMs === undefined || name === SCHEMAS_TOPIC) return whole;
    const before = this.#earlier.get(name);
    const isContinued = before?.topicId === id;
    const since = isContinued ? ` and ${earlier?.manifest.id}` : '';
    const restoreId = `${whole.restoreId}${since} until ${new Date(untilMs).toISOString()}`;
    return { ...whole, restoreId, untilMs, earlier: isContinued ? before.partitions : undefined };
  }

  /** Returns the source of an internal topic of a streams application. */
  rewound(topic: TopicSettings, source: StateSource): Source {
    const partitions = source === 'earlier' ? this.#earlier.get(topic.name)?.partitions : undefined;
    const origin = partitions ? `from ${this.#history.earlier?.manifest.id}` : 'without records';
    return { topic, restoreId: `${topic.name} ${origin}`, partitions };
  }
}

/** Returns the plans by topic name, in the order of the sources. */
async function survey(
  context: SurveyContext,
  { wallMs }: TargetFacts,
  sources: readonly Source[],
): Promise<Map<string, TopicPlan>> {
  const results = sources.map(({ topic }): PartitionPlan[] =>
    topic.source.partitions.map((_, index) => emptyPartition(index)),
  );
  const tasks = sources.flatMap((source, index) =>
    (source.partitions ?? []).map((backup) => ({ source, backup, index })),
  );
  await forEachConcurrently(
    tasks,
    SURVEYS_AT_ONCE,
    async ({ source: { topic, untilMs, earlier }, backup, index }) => {
      const { retentionMs } = topic.config;
      const expiresBeforeMs =
        retentionMs < 0 ? 0 : wallMs - retentionMs + Math.min(EXPIRY_WARNING_MS, retentionMs / 10);
      // An unclean election can shorten a log, and the earlier backup then belongs to another history.
      const before = earlier?.[backup.partition];
      const request = {
        topic: topic.name,
        backup,
        untilMs,
        expiresBeforeMs,
        firstOffset: firstOffsetOf(topic.source, backup.partition) ?? 0,
        earlier: before && before.endOffset <= backup.endOffset ? before : undefined,
      };
      results[index]?.splice(backup.partition, 1, await surveyPartition(context, request));
    },
  );
  return new Map(
    sources.map(({ topic, restoreId }, index) => {
      const partitions = results[index] ?? [];
      const records = partitions.reduce((sum, each) => sum + each.records, 0);
      const sizeBytes = bytesOf(partitions.flatMap(({ segments }) => segments));
      return [topic.name, { ...topic, restoreId, partitions, records, sizeBytes }];
    }),
  );
}

function commitTimesIn({ openTransactions }: MetadataImage): Map<number, number> {
  const times = new Map<number, number>();
  for (const { state, marker, producerId, changedMs } of openTransactions.values())
    if (state === 'PrepareCommit') times.set(marker?.producerId ?? producerId, changedMs);
  return times;
}
