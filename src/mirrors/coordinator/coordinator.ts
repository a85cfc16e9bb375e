/**
 * The standby coordinator, which runs on the active controller. In a source, it takes the cuts of standbys and stores
 * which one each of them holds. In a target, it deletes the hidden copies whose delay has passed.
 */

import type { CutSources } from '../../backups/coordinator/cut.ts';
import { SteppedJobs, type Steps, visitInSteps } from '../../core/cluster/coordinator/stepped-jobs.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import { Leadership } from '../../core/cluster/metadata/leadership.ts';
import type { MetadataRecord, RecordOf } from '../../core/cluster/metadata/records.ts';
import { formerNameOf } from '../../core/cluster/metadata/sections/topics.ts';
import { gauge } from '../../core/platform/metrics/declare.ts';
import type { Logger, Meter, Timers } from '../../core/platform/ports.ts';
import { isTimeAgreed } from '../../core/platform/time/agreed-time.ts';
import { CLOCK_TOLERANCE_MS, PLAUSIBLE_MS_MIN } from '../../core/platform/time/stored-dates.ts';
import type { AnyApi, RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { changedItems } from '../metadata/followed-items.ts';
import { isHolding, partitionsIn } from '../metadata/sections/standbys.ts';
import { type Selection, selectionOf } from '../metadata/standby-selection.ts';
import { lagSecondsOf } from '../protocol/messages/mirror.ts';
import {
  type CutItem,
  DescribeStandbys,
  pagesOf,
  ReadStandbyCut,
  ReportStandbyCut,
  TakeStandbyCut,
} from '../protocol/messages/standby.ts';
import { HOLD_SECONDS } from '../protocol/messages/standby-limits.ts';
import { differenceOf, EMPTY_VIEW, type View, viewOf } from './view.ts';

const TICK_MS = 5_000;
/** Each standby keeps an image in memory, and pauses transaction markers for its cuts. */
const STANDBYS_MAX = 8;
const RENEW_MS_MAX = 60_000;
/** The view of a mirror that has been away for this long is forgotten, so it gets everything again. */
const VIEW_MS = 60_000;
/** A page must arrive within the timeout of a request, also on a slow link. */
const PAGE_BYTES = 256 * 1024;

export const STANDBY_METRICS = {
  recoveryPoint: gauge('odradek_standby_recovery_point_seconds', {
    labels: ['mirror'],
    help: 'Age of the cut that this standby holds, which is what a forced promotion would lose. Before the first cut, the age of the standby. Reported by the active controller',
    worry: 'it exceeds a few seconds: `odradek mirror status` shows the cause',
  }),
  holdAge: gauge('odradek_standby_hold_seconds', {
    labels: ['mirror'],
    help: 'Age of the cut behind which this source holds back compaction and the purging of finished jobs. It is absent before the first cut, and once the hold has lapsed. Reported by the active controller',
    worry: 'it keeps growing: start the mirror, or run `odradek mirror retire`',
  }),
} as const;

interface Options extends CutSources {
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

interface Sent {
  readonly id: string;
  readonly patterns: string;
  readonly view: View;
  readonly pages: CutItem[][];
  readonly atMs: number;
}

/** The state of one Raft term. */
interface Term {
  /** The last response to each standby, by name. */
  readonly sent: Map<string, Sent>;
  /** Cuts run one at a time, because overlapping ones could pause transaction markers indefinitely. */
  cuts: Promise<unknown>;
  waiting: number;
  count: number;
}

type Handles<A> = (request: RequestOf<A>) => Promise<ResponseOf<A>>;
type TakeRequest = RequestOf<typeof TakeStandbyCut>;

/** Unless this node is the active controller, every request fails with NOT_CONTROLLER. */
export class StandbyCoordinator {
  readonly #options: Options;
  readonly #leadership: Leadership<Term>;
  readonly #comparisons: SteppedJobs;

  constructor(options: Options) {
    const { timers, clock, logger, log, meter } = options;
    this.#options = options;
    this.#comparisons = new SteppedJobs(timers);
    this.#leadership = new Leadership({
      timers,
      notLeaderError: 'NOT_CONTROLLER',
      tickMs: TICK_MS,
      onTick: (term) => this.#tick(term),
      onTickError: (error) => logger.warn({ error }, 'Could not check the hidden topics of a standby'),
      onStop: (term) => term.sent.clear(),
    });
    meter?.onScrape((sample) => {
      if (!this.#leadership.term) return;
      const [{ standbys, standbyCuts }, nowMs] = [log.speculativeImage(), clock.wallMs()];
      for (const cut of standbyCuts.values())
        sample(STANDBY_METRICS.recoveryPoint, lagSecondsOf(cut, nowMs), cut.mirror);
      for (const standby of standbys.values())
        if (standby.timeMs >= 0 && isHolding(standby, nowMs))
          sample(STANDBY_METRICS.holdAge, Math.max(0, nowMs - standby.timeMs) / 1000, standby.name);
    });
  }

  onLeader(): void {
    this.#leadership.start(() => ({
      sent: new Map(),
      cuts: Promise.resolve(),
      waiting: 0,
      count: 0,
    }));
  }

  onNotLeader(): void {
    this.#leadership.stop();
  }

  /** Returns the handler of an API, if this coordinator serves it. */
  handlerOf(api: AnyApi): ((request: never) => Promise<unknown>) | undefined {
    if (api === TakeStandbyCut) return this.#take;
    if (api === ReadStandbyCut) return this.#read;
    if (api === ReportStandbyCut) return this.#report;
    return api === DescribeStandbys ? this.#describe : undefined;
  }

  readonly #take: Handles<typeof TakeStandbyCut> = async (request) => {
    const term = this.#leadership.requireTerm();
    if (term.waiting >= 2 * STANDBYS_MAX)
      throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', 'too many cuts are waiting');
    term.waiting++;
    const taken = term.cuts.then(() => this.#cut(term, request)).finally(() => term.waiting--);
    term.cuts = taken.catch(() => {});
    return await taken;
  };

  async #cut(term: Term, request: TakeRequest): Promise<ResponseOf<typeof TakeStandbyCut>> {
    const { log, clock, logger } = this.#options;
    const { name, targetClusterId, topicPatterns, groupPatterns } = request;
    const timeMs = Math.floor(clock.wallMs());
    let listed = selectionOf(await log.read(), request);
    const latest = log.speculativeImage();
    const records = holdRecords(latest, request, listed, timeMs, isTimeAgreed(clock));
    if (latest.standbys.get(name)?.targetClusterId !== targetClusterId) {
      // A full response also makes the mirror report its whole cut again.
      term.sent.delete(name);
      logger.info({ mirror: name, targetClusterId }, 'A standby registered');
    }
    if (records.length > 0) listed = selectionOf(await log.propose(records), request);
    const patterns = JSON.stringify([topicPatterns, groupPatterns]);
    const last = term.sent.get(name);
    const base = last?.id === request.baseId && last.patterns === patterns ? last.view : EMPTY_VIEW;
    const view = await viewOf(this.#options, request, listed, base);
    const pages = pagesOf(await this.#comparisons.run(itemsBetween(base, view)), PAGE_BYTES);
    this.#leadership.checkCurrent(term);
    const id = `${listed.image.index}.${++term.count}`;
    term.sent.set(name, { id, patterns, view, pages, atMs: clock.monotonicMs() });
    return {
      id,
      isFull: base === EMPTY_VIEW,
      problem: view.problem,
      metadataIndex: view.cut.image.index,
      timeMs,
      notes: [...view.listed.notes],
      ...differenceOf(base, view),
      pages: pages.length,
      items: pages[0] ?? [],
    };
  }

  readonly #read: Handles<typeof ReadStandbyCut> = async ({ name, id, page }) => {
    const sent = this.#leadership.requireTerm().sent.get(name);
    requireLevel(this.#options.log.speculativeImage(), FEATURE_LEVEL.standbys, 'a standby requires');
    const items = sent?.id === id ? sent.pages[page] : undefined;
    if (!items)
      throw new KafkaError('RESOURCE_NOT_FOUND', 'the controller no longer has the metadata of the cut');
    return { items };
  };

  readonly #report: Handles<typeof ReportStandbyCut> = async (request) => {
    const { name, targetClusterId, metadataIndex, timeMs, positions } = request;
    const { log } = this.#options;
    const image = log.speculativeImage();
    const stored = image.standbys.get(name);
    if (stored?.targetClusterId !== targetClusterId)
      throw new KafkaError('RESOURCE_NOT_FOUND', `the source has no standby ${name}`);
    if (metadataIndex < stored.metadataIndex || metadataIndex > image.index)
      throw new KafkaError('INVALID_REQUEST', 'the source knows of a later cut, or has not taken this one');
    const byTopic = new Map<string, Omit<(typeof positions)[number], 'topicId'>[]>();
    for (const { topicId, ...position } of positions) {
      if (!image.partition(topicId, position.partition)) continue;
      if (!byTopic.has(topicId)) byTopic.set(topicId, []);
      byTopic.get(topicId)?.push(position);
    }
    const { topics, ...standby } = stored;
    await log.propose([
      { type: 'Standby', ...standby, metadataIndex, timeMs },
      ...Array.from(byTopic, ([topicId, partitions]) => ({
        type: 'StandbyHold' as const,
        name,
        topicId,
        partitions,
      })),
    ]);
    return {};
  };

  readonly #describe: Handles<typeof DescribeStandbys> = async (request) => {
    const { log, clock } = this.#options;
    const image = await log.read();
    const standbys = inOrder(image.standbys).map(([, standby]) => ({
      ...standby,
      topics: request.topics.flatMap(({ name }) => {
        const topicId = image.topicIds.get(name) ?? '';
        const partitions = standby.topics.get(topicId);
        return partitions ? { name, topicId, partitions: partitionsIn(partitions) } : [];
      }),
    }));
    return { nowMs: Math.floor(clock.wallMs()), metadataIndex: image.index, standbys };
  };

  #tick({ sent }: Term): void {
    const { clock } = this.#options;
    for (const [name, { atMs }] of sent) if (clock.monotonicMs() - atMs > VIEW_MS) sent.delete(name);
    if (!isTimeAgreed(clock)) return;
    const nowMs = Math.floor(clock.wallMs());
    this.#correctHolds(nowMs);
    this.#deleteHiddenCopies(nowMs);
  }

  /** A hold that a wrong clock has renewed in the future counts from now. Every node reads the date, so it is stored. */
  #correctHolds(nowMs: number): void {
    const { log, logger } = this.#options;
    for (const [name, { topics, ...standby }] of inOrder(log.speculativeImage().standbys)) {
      const { renewedMs } = standby;
      if (renewedMs <= nowMs + CLOCK_TOLERANCE_MS || nowMs < PLAUSIBLE_MS_MIN) continue;
      logger.warn(
        { mirror: name, renewedMs },
        'The hold of a standby is dated in the future; it counts from now',
      );
      log.propose([{ type: 'Standby', ...standby, renewedMs: nowMs }]).catch(() => {});
    }
  }

  #deleteHiddenCopies(nowMs: number): void {
    const { log, logger } = this.#options;
    const { topics, mirrorTopics, standbyCuts } = log.speculativeImage();
    for (const [topicId, { mirror }] of mirrorTopics) {
      const topic = topics.get(topicId);
      if (topic?.deleteAtMs === undefined || topic.deleteAtMs > nowMs) continue;
      if (standbyCuts.get(mirror)?.topics.has(topicId)) continue;
      logger.info(
        { topic: formerNameOf(topic), topicId, mirror },
        'Deleting the hidden copy of a deleted topic',
      );
      // If the removal is not committed, a later tick repeats it.
      log.propose([{ type: 'RemoveTopic', topicId }]).catch(() => {});
    }
  }
}

/** Returns the records that register a standby, renew its hold, and make that cover the selected topics. */
function holdRecords(
  image: MetadataImage,
  { name, targetClusterId, holdMs }: TakeRequest,
  { topics: selected }: Selection,
  wallMs: number,
  isAgreed: boolean,
): MetadataRecord[] {
  requireLevel(image, FEATURE_LEVEL.standbys, 'a standby requires');
  if (holdMs < HOLD_SECONDS.min * 1000 || holdMs > HOLD_SECONDS.max * 1000)
    throw new KafkaError('INVALID_REQUEST', 'the hold of a standby must last from 10 seconds to 30 days');
  const found = image.standbys.get(name);
  const stored = found?.targetClusterId === targetClusterId ? found : undefined;
  if (found && !stored && (!isAgreed || isHolding(found, wallMs)))
    throw new KafkaError(
      'DUPLICATE_RESOURCE',
      `the source has the cluster ${found.targetClusterId} as its standby ${name}; use another --name, or run "odradek mirror retire" on the source`,
    );
  if (!found && image.standbys.size >= STANDBYS_MAX)
    throw new KafkaError(
      'POLICY_VIOLATION',
      `a cluster can have ${STANDBYS_MAX} standbys; run "odradek mirror retire" on the source`,
    );
  const records: MetadataRecord[] = found && !stored ? [{ type: 'RemoveStandby', name }] : [];
  // A clock that may be behind must not shorten the hold.
  const renewedMs = isAgreed ? wallMs : Math.max(wallMs, stored?.renewedMs ?? 0);
  if (
    stored?.holdMs !== holdMs ||
    Math.abs(renewedMs - stored.renewedMs) >= Math.min(RENEW_MS_MAX, holdMs / 4)
  ) {
    const { metadataIndex = -1, timeMs = -1 } = stored ?? {};
    records.push({
      type: 'Standby',
      name,
      targetClusterId,
      holdMs,
      renewedMs,
      metadataIndex,
      timeMs,
    });
  }
  const hold = (topicId: string, partitions: RecordOf<'StandbyHold'>['partitions']) =>
    records.push({ type: 'StandbyHold', name, topicId, partitions });
  for (const topicId of stored?.topics.keys() ?? []) if (!selected.has(topicId)) hold(topicId, null);
  for (const topicId of selected.keys())
    if (image.topics.has(topicId) && !stored?.topics.has(topicId)) hold(topicId, []);
  return records;
}

function* itemsBetween(before: View, after: View): Steps<CutItem[]> {
  const items: CutItem[] = [];
  yield* visitInSteps(changedItems(before.cut, after.cut), (item) => item && items.push(item));
  return items;
}
