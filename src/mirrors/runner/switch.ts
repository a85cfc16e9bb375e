/**
 * The planned switch to a standby: it freezes the source, waits for the final cut, promotes the standby, and has the
 * source redirect its clients. The source's freeze stores the progress, so a switch continues wherever it was killed.
 */

import { isRetriable } from '../../core/client/errors.ts';
import { addTo } from '../../core/client/grouping.ts';
import { asError } from '../../core/platform/as-error.ts';
import { atMost, sleep } from '../../core/platform/time/retry.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import {
  AlterFreeze,
  ConfirmFrozen,
  DescribeFreezes,
  DrainKeyedWrites,
  FREEZE_STATE,
  type FreezeDescription,
  type FreezesDescription,
  KEYED_WRITES_DRAIN_MS,
  NO_FREEZE_ID,
  THAW,
  THAW_BY_FORCE,
} from '../../core/protocol/messages/freeze.ts';
import {
  DescribeMirrors,
  isTopicNote,
  MIRROR_STATE,
  type MirroredTopic,
} from '../protocol/messages/mirror.ts';
import { isRecoveryMirror } from '../protocol/messages/standby.ts';
import { chosenTopics, type Promotion, type SwitchReport, type TopicChoice } from './choice.ts';
import type { SaveOptions } from './diverged-records.ts';
import { promoteStandby } from './failover.ts';
import { describeMirrors } from './mirror.ts';
import { MirrorError, type RemoteCluster } from './remote-cluster.ts';
import { describeHeldCut } from './standby/held-cut.ts';

export interface SwitchOptions {
  /** How long consumers and workers have to commit and acknowledge, before writes are frozen. */
  readonly drainMs?: number | undefined;
  /** How long the switch may wait in all for jobs that are still running. */
  readonly jobWaitMs?: number | undefined;
  readonly onStep?: ((step: string) => void) | undefined;
}

interface SwitchSides extends SwitchOptions {
  readonly source: RemoteCluster;
  readonly target: RemoteCluster;
  readonly name: string;
  /** The longest wait for a standby that is not ready. Nothing is frozen meanwhile. */
  readonly timeoutMs: number;
  readonly isDryRun?: boolean;
  readonly onWaiting?: (reasons: readonly string[]) => void;
  /** Forces the promotion of copies that the source itself holds. */
  readonly promoteOnSource: (mirror: string, topics: readonly string[]) => Promise<unknown>;
}

/** Longer than the default interval of automatic commits, which is 5 s in Kafka's clients too. */
const DRAIN_MS = 6_000;
/** Longer than a producer's backoff. One whose response was lost must learn the outcome before it is redirected. */
const FROZEN_MS_MIN = 1_200;
/** Writers wait 2 minutes by default. A switch that takes longer than this is cancelled well before they fail. */
const FROZEN_MS_MAX = 30_000;
/** A standby whose cut is older than this would prolong the pause. */
const CUT_AGE_MS_MAX = 3_000;
const POLL_MS = 100;

const isUnfinished = ({ state }: FreezeDescription) => state < FREEZE_STATE.moved;

/** True if the planned promotion of this mirror is a switch. */
export async function isSwitch(sides: Pick<SwitchSides, 'source' | 'target' | 'name'>): Promise<boolean> {
  const { target, name } = sides;
  if (await describeHeldCut(target, name)) return true;
  // The promotion ends the standby, one step before the switch ends.
  const { topics } = await describeMirrors(target, name);
  if (
    sides.source.isKafka ||
    topics.length === 0 ||
    topics.some(({ state }) => state !== MIRROR_STATE.promoted)
  )
    return false;
  await chosenTopics(sides);
  // Earlier releases lack the request, and the source of another mirror may deny it.
  return Boolean(await unfinishedSwitch(sides).catch(() => undefined));
}

/** Runs the steps of a switch that remain. @throws MirrorError */
export async function switchOver(options: SwitchSides & TopicChoice & SaveOptions): Promise<Promotion> {
  if (options.topics?.length)
    throw new MirrorError('a planned switch moves all topics of a standby together, so it takes no --topic');
  await chosenTopics(options);
  let promotion: Promotion = { topics: [], notCopied: [] };
  const switched = await new Switch(options).run(async (isFinal) => {
    promotion = await promoteStandby(options, { isFinal });
  });
  return { ...promotion, switched };
}

/** Returns the unfinished switch to this standby, if the source has one. */
async function unfinishedSwitch({
  source,
  target,
  name,
}: Pick<SwitchSides, 'source' | 'target' | 'name'>): Promise<FreezeDescription | undefined> {
  const { freezes } = await source.retry(() => source.sendAny(DescribeFreezes, {}));
  return freezes.find(
    (each) => isUnfinished(each) && each.clusterId === target.clusterId && each.mirror === name,
  );
}

class Switch {
  readonly #sides: SwitchSides;
  #request: Omit<RequestOf<typeof AlterFreeze>, 'state'> | undefined;
  /** The latest response of the source. */
  #described: FreezesDescription | undefined;

  /** Both clusters must have been refreshed. */
  constructor(sides: SwitchSides) {
    this.#sides = sides;
  }

  /**
   * Runs the remaining steps. `promote` must make the standby writable at its cut, and be repeatable. Its argument is
   * false if a forced promotion has come between, so that the source has records beyond that cut.
   * @throws MirrorError
   */
  async run(promote: (isFinal: boolean) => Promise<void>): Promise<SwitchReport> {
    const { target, name, isDryRun, timeoutMs, onStep } = this.#sides;
    const resumed = await unfinishedSwitch(this.#sides);
    if (resumed) onStep?.(`resuming the switch that began at ${new Date(resumed.startedMs).toISOString()}`);
    else
      await this.#until(timeoutMs, () => this.#whyNotReady()).catch((cause: unknown) => {
        throw new MirrorError(`nothing was frozen or promoted, because ${asError(cause).message}`, { cause });
      });
    const request = await this.#describeStandby();
    if (!request.isWhole)
      onStep?.(
        "the standby has --topic or --exclude-topic, so the source redirects no client: writes to its topics fail from the switch on, until their applications use the standby's address",
      );
    if (!resumed) await this.#promoteRecovered();
    if (isDryRun) {
      await promote(true);
      return { pauseMs: null, redirectsClients: request.isWhole, runningJobs: 0 };
    }
    this.#request = { ...request, freezeId: resumed?.freezeId ?? NO_FREEZE_ID };
    await this.#advance(FREEZE_STATE.draining);
    const frozenAtMs = await this.#release().catch((error: unknown) => this.#giveUp(error));
    const { isWhole, runningJobs, sealedIndex } = this.#freeze;
    onStep?.('promoting the standby');
    const cut = await describeHeldCut(target, name);
    await promote(!cut || cut.metadataIndex >= sealedIndex);
    await this.#advance(FREEZE_STATE.moved);
    const pauseMs = frozenAtMs === undefined ? null : Math.round(this.#nowMs - frozenAtMs);
    return { pauseMs, redirectsClients: isWhole, runningJobs };
  }

  get #nowMs(): number {
    return this.#sides.source.runtime.clock.monotonicMs();
  }

  get #freeze(): FreezeDescription {
    const freeze = this.#described?.freezes.find(({ freezeId }) => freezeId === this.#request?.freezeId);
    if (!freeze) throw new MirrorError('the switch was cancelled');
    return freeze;
  }

  /** Brings the freeze to the point of no return. Returns the time at which this run froze writes, if it did. */
  async #release(): Promise<number | undefined> {
    const { source, onStep } = this.#sides;
    let frozenAtMs: number | undefined;
    if (this.#freeze.state === FREEZE_STATE.draining) {
      onStep?.('deliveries have stopped; consumers and workers are finishing their records');
      while (this.#isDraining()) {
        await sleep(source.runtime.timers, 2 * POLL_MS);
        await this.#advance(FREEZE_STATE.draining);
      }
      const { topicIds } = await this.#describeStandby();
      await this.#drainKeyedWrites();
      frozenAtMs = this.#nowMs;
      await this.#advance(FREEZE_STATE.frozen, topicIds);
      onStep?.('writes are frozen');
    }
    if (this.#freeze.state >= FREEZE_STATE.released) return frozenAtMs;
    const deadlineMs = this.#nowMs + FROZEN_MS_MAX;
    if (this.#freeze.state === FREEZE_STATE.frozen) {
      await this.#until(deadlineMs - this.#nowMs, () => this.#whyNotFinal());
      await this.#advance(FREEZE_STATE.sealed);
    }
    onStep?.('waiting for the standby to hold the final cut');
    await this.#until(deadlineMs - this.#nowMs, () => this.#whyNotCopied());
    await sleep(source.runtime.timers, Math.max(0, (frozenAtMs ?? -Infinity) + FROZEN_MS_MIN - this.#nowMs));
    await this.#advance(FREEZE_STATE.released);
    return frozenAtMs;
  }

  /** A node that fails here does not hold up the switch, because an interrupted write is never repeated blindly. */
  async #drainKeyedWrites(): Promise<void> {
    const { source, onStep } = this.#sides;
    const pending = new Set(source.nodeIds);
    const drains = source.nodeIds.map(async (nodeId) => {
      const { unfinished } = await source.send(nodeId, DrainKeyedWrites, {});
      if (unfinished === 0) pending.delete(nodeId);
    });
    await atMost(source.runtime.timers, KEYED_WRITES_DRAIN_MS, Promise.allSettled(drains));
    for (const nodeId of pending)
      onStep?.(`node ${nodeId} may have unfinished HTTP writes, whose retries will fail with status 410`);
  }

  #isDraining(): boolean {
    const { drainMs = DRAIN_MS, jobWaitMs = 0 } = this.#sides;
    const { state, startedMs, activeGroups, runningJobs } = this.#freeze;
    const elapsedMs = (this.#described?.nowMs ?? 0) - startedMs;
    return (
      state === FREEZE_STATE.draining &&
      ((activeGroups > 0 && elapsedMs < drainMs) || (runningJobs > 0 && elapsedMs < jobWaitMs))
    );
  }

  /** Cancels the switch after a failure, so that writers do not wait for an operator. */
  async #giveUp(cause: unknown): Promise<never> {
    const { message } = asError(cause);
    const outcome = await cancelSwitch({ ...this.#sides, freezeId: this.#request?.freezeId }).then(
      () => 'The source is writable, and nothing was promoted',
      (error: unknown) =>
        `The source may still be frozen (${asError(error).message}); run the command again, or add --cancel`,
    );
    throw new MirrorError(`the switch failed: ${message}. ${outcome}`, { cause });
  }

  async #advance(state: number, topicIds?: string[]): Promise<void> {
    const { source, target, name } = this.#sides;
    const request = {
      ...(this.#request as RequestOf<typeof AlterFreeze>),
      state,
      ...(topicIds && { topicIds }),
    };
    const described = await source.retry(() => source.sendAny(AlterFreeze, request));
    this.#described = described;
    if (request.freezeId !== NO_FREEZE_ID) return;
    const own = described.freezes.find(
      (each) => isUnfinished(each) && each.clusterId === target.clusterId && each.mirror === name,
    );
    if (own) this.#request = { ...request, freezeId: own.freezeId };
  }

  async #describeStandby() {
    const { target, name } = this.#sides;
    const { mirrors, topics } = await this.#describeMirror();
    const { endpoints } = await target.retry(() => target.sendAny(DescribeFreezes, {}));
    const { include = [], exclude = [] } = mirrors[0]?.topicPatterns ?? {};
    return {
      clusterId: target.clusterId,
      mirror: name,
      address: target.address.slice(0, 600),
      endpoints,
      isWhole: include.includes('*') && exclude.length === 0,
      topicIds: topics.map(({ sourceTopicId }) => sourceTopicId),
    };
  }

  #describeMirror() {
    return describeMirrors(this.#sides.target, this.#sides.name);
  }

  /** Polls until there is no obstacle. @throws Error with the obstacles, after `timeoutMs` */
  async #until(timeoutMs: number, obstaclesOf: () => Promise<string[]>): Promise<void> {
    const { source, onWaiting } = this.#sides;
    const startMs = this.#nowMs;
    for (; ; await sleep(source.runtime.timers, POLL_MS)) {
      const obstacles = await obstaclesOf().catch((error: unknown) => {
        if (!isRetriable(error)) throw error;
        return [asError(error).message];
      });
      if (obstacles.length === 0) return;
      if (this.#nowMs - startMs >= timeoutMs) throw new Error(obstacles.slice(0, 5).join('; '));
      if (this.#nowMs - startMs >= CUT_AGE_MS_MAX) onWaiting?.(obstacles);
    }
  }

  async #whyNotReady(): Promise<string[]> {
    const { target, name } = this.#sides;
    const cut = await describeHeldCut(target, name);
    const { mirrors, topics, nowMs } = await this.#describeMirror();
    await this.#recoveredCopies();
    const ageMs = nowMs - (cut?.syncedMs ?? 0);
    const obstacles = [
      ...topics.flatMap(({ name, state, problem }) => {
        if (state === MIRROR_STATE.stopped) return `${name} has stopped (${problem})`;
        return state === MIRROR_STATE.mirroring ? [] : `${name} was promoted by force`;
      }),
      ...(mirrors[0]?.notes.filter(isTopicNote) ?? []),
    ];
    if (!cut?.isWhole) obstacles.push('the standby holds no complete cut');
    else if (ageMs > CUT_AGE_MS_MAX)
      obstacles.push(
        `the standby is ${Math.round(ageMs / 1000)} s behind; check that "odradek mirror run" is running`,
      );
    return obstacles;
  }

  /**
   * Returns the selected topics that are recovered copies on the source.
   * @throws MirrorError for any other copy, whose mirror would go on writing to the cluster that its readers have left
   */
  async #recoveredCopies(): Promise<MirroredTopic[]> {
    const { source } = this.#sides;
    const selected = new Set((await this.#describeMirror()).topics.map(({ sourceTopicId }) => sourceTopicId));
    const copies = (await describeMirrors(source, null)).topics.filter(
      ({ topicId, state }) => selected.has(topicId) && state !== MIRROR_STATE.promoted,
    );
    const other = copies.find(
      ({ mirror, state }) => state === MIRROR_STATE.mirroring || !isRecoveryMirror(mirror),
    );
    if (!other) return copies;
    const names = copies.flatMap(({ name, mirror }) => (mirror === other.mirror ? name : [])).slice(0, 5);
    throw new MirrorError(
      `the source is the target of the mirror ${other.mirror} (${names.join(', ')}), which would not follow the switch; delete those copies, or finish that mirror with "odradek mirror promote --name ${other.mirror} --from SOURCE --bootstrap ${source.url}"`,
    );
  }

  /** Only writable topics can be frozen, and later reversed. The switch would make these writable in any case. */
  async #promoteRecovered(): Promise<void> {
    const { isDryRun, onStep, promoteOnSource } = this.#sides;
    const byMirror = new Map<string, string[]>();
    for (const { mirror, name } of await this.#recoveredCopies()) addTo(byMirror, mirror, name);
    for (const [mirror, names] of byMirror) {
      onStep?.(
        `these recovered topics ${isDryRun ? 'would ' : ''}become writable, and subject to their retention: ${names.join(', ')}`,
      );
      if (!isDryRun) await promoteOnSource(mirror, names);
    }
  }

  async #whyNotFinal(): Promise<string[]> {
    const { source } = this.#sides;
    await this.#advance(FREEZE_STATE.frozen);
    const { openTransactions, topicIds } = this.#freeze;
    if (openTransactions > 0) return [`${openTransactions} transactions have not ended`];
    await source.refresh();
    const unseen = new Set(topicIds);
    const byLeader = new Map<number, { topicId: string; partition: number }[]>();
    for (const { name: topic, topicId, partitions } of source.topics.values())
      for (const { partitionIndex: partition } of unseen.delete(topicId) ? partitions : []) {
        const { leaderId } = source.leaderOf({ topic, topicId, partition });
        if (!byLeader.has(leaderId)) byLeader.set(leaderId, []);
        byLeader.get(leaderId)?.push({ topicId, partition });
      }
    if (unseen.size > 0)
      return [`the source does not list ${unseen.size} of its topics, which an ACL may hide`];
    const metadataIndex = this.#described?.metadataIndex ?? 0;
    await Promise.all(
      Array.from(byLeader, ([leaderId, partitions]) =>
        source.send(leaderId, ConfirmFrozen, { metadataIndex, partitions }),
      ),
    );
    return [];
  }

  async #whyNotCopied(): Promise<string[]> {
    const { source, target, name } = this.#sides;
    await this.#advance(FREEZE_STATE.sealed);
    const { state, sealedIndex, topicIds } = this.#freeze;
    if (state >= FREEZE_STATE.released) return [];
    const cut = await describeHeldCut(target, name);
    // After a forced promotion, no further cut arrives, and the source must stay frozen all the same.
    if (!cut || cut.isSealed) return [];
    if (!cut.isWhole || cut.metadataIndex < sealedIndex) return ['the standby lacks the final cut'];
    const frozen = new Set(topicIds);
    const held = new Set(cut.topics.map(({ sourceTopicId }) => sourceTopicId));
    const writable = cut.topics.find(({ sourceTopicId }) => !frozen.has(sourceTopicId));
    if (writable) throw new MirrorError(`${writable.name} is not frozen, because it is new or a copy itself`);
    // A standby of `*` omits the other internal topics.
    const missing = [...source.topics.values()].find(
      ({ name, topicId }) => frozen.has(topicId) && !held.has(topicId) && !name.startsWith('__'),
    );
    if (missing) throw new MirrorError(`the standby has no copy of ${missing.name}`);
    return [];
  }
}

interface CancelOptions {
  readonly source: RemoteCluster;
  /** Undefined if the standby does not respond. */
  readonly target: RemoteCluster | undefined;
  readonly name: string;
  /** Cancels even a switch that may have promoted the standby. */
  readonly isForced?: boolean;
  /** Cancels no other switch than this one. */
  readonly freezeId?: number | undefined;
}

/** Thaws the source. Returns false if it has no switch to cancel. @throws MirrorError */
export async function cancelSwitch({
  source,
  target,
  name,
  isForced,
  freezeId,
}: CancelOptions): Promise<boolean> {
  const { freezes } = await source.retry(() => source.sendAny(DescribeFreezes, {}));
  const freeze = freezes.findLast(
    (each) => each.mirror === name && (freezeId ?? each.freezeId) === each.freezeId,
  );
  if (!freeze) return false;
  // The source decides between this and a planned promotion, but only the standby knows of a forced one.
  const standby = await target?.sendAny(DescribeMirrors, { mirror: name }).catch((error: unknown) => {
    if (!isRetriable(error)) throw error;
  });
  if (standby && target?.clusterId !== freeze.clusterId)
    throw new MirrorError(
      `the source is frozen for the standby at ${freeze.address}, but --bootstrap names another`,
    );
  if (standby?.topics.some(({ state }) => state >= MIRROR_STATE.promoting))
    throw new MirrorError(
      freeze.state === FREEZE_STATE.moved
        ? 'the standby has been promoted; "odradek mirror reverse" prepares the way back'
        : 'the promotion of the standby has begun; run "odradek mirror promote" again to finish the switch',
    );
  const request = { ...freeze, state: isForced ? THAW_BY_FORCE : THAW };
  await source
    .retry(() => source.sendAny(AlterFreeze, request))
    .catch((cause: unknown) => {
      if ((cause as { code?: string }).code !== 'INVALID_REQUEST') throw cause;
      throw new MirrorError(
        `${asError(cause).message}; run "odradek mirror promote" again to finish the switch, or add --force if the standby is lost permanently`,
        { cause },
      );
    });
  return true;
}
