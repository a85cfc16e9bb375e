/**
 * Handles the freezes of planned switches. The source's metadata log alone decides between a cancellation and a
 * promotion: a standby is promoted only after `released`, and a released freeze is not cancelled.
 */

import { type Decision, Draft } from '../../core/cluster/controller/draft.ts';
import { transactionsIn } from '../../core/cluster/metadata/frozen-changes.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import { selectsAll } from '../../core/cluster/metadata/name-patterns.ts';
import {
  type FreezeImage,
  freezeOf,
  redirectOf,
  storedFreeze,
} from '../../core/cluster/metadata/sections/freezes.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import {
  type AlterFreeze,
  FREEZE_STATE,
  type FreezesDescription,
  freezeStateName,
  NO_FREEZE_ID,
  THAW,
  THAW_BY_FORCE,
} from '../../core/protocol/messages/freeze.ts';
import { isRecoveryMirror } from '../protocol/messages/standby.ts';

type Request = RequestOf<typeof AlterFreeze>;

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);

/** Handles AlterFreeze. */
export function alterFreeze(
  image: MetadataImage,
  request: Request,
  wallMs: number,
): Decision<FreezesDescription> {
  requireLevel(image, FEATURE_LEVEL.standbys, 'a planned switch requires');
  const { freezeId, state } = request;
  const draft = new Draft(image);
  const freeze = image.freezes.get(freezeId);
  if (state === THAW || state === THAW_BY_FORCE) {
    if (freeze) thaw(draft, freeze, state === THAW_BY_FORCE);
  } else if (freezeId === NO_FREEZE_ID && state === FREEZE_STATE.draining) begin(draft, request, wallMs);
  else if (!freeze) throw invalid('the switch was cancelled');
  else if (state > freeze.state) advance(draft, freeze, request, wallMs);
  return { draft, reply: (index) => describe(draft.image, index, wallMs) };
}

/** Handles DescribeFreezes. */
export const describeFreezes = (image: MetadataImage, wallMs: number): Decision<FreezesDescription> => ({
  draft: new Draft(image),
  reply: (index) => describe(image, index, wallMs),
});

function begin(draft: Draft, request: Request, wallMs: number): void {
  const { image } = draft;
  const running = image.freezes.find(({ state }) => state < FREEZE_STATE.moved);
  if (running?.clusterId === request.clusterId && running.mirror === request.mirror) return;
  const topicIds = coveredBy(image, request);
  const other = running ?? topicIds.map((id) => freezeOf(image, id)).find(Boolean);
  if (other) throw invalid(`the source is ${freezeStateName(other.state)} for a switch to ${other.address}`);
  const startedMs = Math.ceil(wallMs);
  const times = { startedMs, changedMs: startedMs };
  draft.push({ type: 'Freeze', ...request, ...times, freezeId: image.index + 1, sealedIndex: -1, topicIds });
  draft.note(
    { standby: request.address, topics: topicIds.length },
    'A planned switch has stopped deliveries',
    'warn',
  );
}

function advance(draft: Draft, freeze: FreezeImage, request: Request, wallMs: number): void {
  const { image } = draft;
  const { state, endpoints } = request;
  if (state !== freeze.state + 1 || state > FREEZE_STATE.moved)
    throw invalid(`a freeze that is ${freezeStateName(freeze.state)} cannot move to the state ${state}`);
  const [open] = transactionsIn(image, freeze);
  if (open)
    throw new KafkaError('CONCURRENT_TRANSACTIONS', `the transaction ${open.transactionalId} has not ended`);
  const stored = storedFreeze(freeze);
  // Topics can be created until the freeze is frozen.
  const covered =
    state === FREEZE_STATE.frozen ? coveredBy(image, { ...request, isWhole: freeze.isWhole }) : [];
  draft.push({
    type: 'Freeze',
    ...stored,
    state,
    endpoints,
    changedMs: Math.ceil(wallMs),
    sealedIndex: state === FREEZE_STATE.sealed ? image.index + 1 : freeze.sealedIndex,
    topicIds: [...stored.topicIds, ...covered.filter((id) => !freezeOf(image, id))],
  });
  const fields = { standby: freeze.address, state: freezeStateName(state) };
  if (state === FREEZE_STATE.frozen)
    draft.note(
      fields,
      'A planned switch has frozen writes; "odradek mirror promote" finishes or cancels it',
      'warn',
    );
  else draft.note(fields, 'A planned switch has advanced');
}

function thaw(draft: Draft, { freezeId, state, address }: FreezeImage, isForced: boolean): void {
  if (state >= FREEZE_STATE.released && !isForced)
    throw invalid(`the promotion of the standby at ${address} has begun`);
  draft.push({ type: 'RemoveFreeze', freezeId });
  draft.note(
    { standby: address, state: freezeStateName(state), isForced },
    'Cancelled a planned switch',
    'warn',
  );
}

/** Makes a former primary serve clients again, if `mirror` has brought its topics back and is being promoted. */
export function endRedirect(draft: Draft, mirror: string): void {
  const freeze = redirectOf(draft.image);
  const stored = draft.base.mirrors.get(mirror);
  if (!freeze || !stored || isRecoveryMirror(mirror)) return;
  const isSameSource = stored.sourceClusterId === freeze.clusterId;
  // The link may have been set up again under another name, or from the successor of the new primary.
  const isWayBack = selectsAll(stored.topicPatterns)
    ? isSameSource || draft.base.standbyCuts.has(mirror)
    : isSameSource && mirror === freeze.mirror;
  if (!isWayBack) return;
  draft.push(
    freeze.topics.size > 0
      ? { type: 'Freeze', ...storedFreeze(freeze), isWhole: false }
      : { type: 'RemoveFreeze', freezeId: freeze.freezeId },
  );
  draft.note({ mirror, from: freeze.address }, 'Stopped redirecting clients');
}

/** Returns the ids of the topics to freeze. Copies and staged topics take no writes from clients anyway. */
function coveredBy(image: MetadataImage, { isWhole, topicIds }: Request): string[] {
  const wanted = new Set(topicIds);
  return image
    .sortedTopics()
    .filter(
      ({ id, isMirrored, restoreId }) =>
        !isMirrored && restoreId === undefined && (isWhole || wanted.has(id)),
    )
    .map(({ id }) => id);
}

function describe(image: MetadataImage, metadataIndex: number, wallMs: number): FreezesDescription {
  const freezes = inOrder(image.freezes).map(([, freeze]) => ({
    ...storedFreeze(freeze),
    ...(freeze.state < FREEZE_STATE.moved ? workIn(image, freeze) : { activeGroups: 0, runningJobs: 0 }),
    openTransactions: transactionsIn(image, freeze).length,
  }));
  const endpoints = image
    .sortedBrokers()
    .flatMap(({ id: nodeId, rack, listeners }) =>
      listeners.map(({ name: listener, host, port }) => ({ nodeId, listener, host, port, rack })),
    );
  return {
    throttleTimeMs: 0,
    nowMs: Math.floor(wallMs),
    metadataIndex,
    freezes,
    endpoints,
  } as FreezesDescription;
}

function workIn(image: MetadataImage, { topics }: FreezeImage) {
  let activeGroups = 0;
  let runningJobs = 0;
  for (const { members, classic } of image.groups.values()) {
    // The assignments of classic and streams groups do not name topic ids.
    const mayRead = members.find(
      ({ assignedPartitions }) =>
        Boolean(classic) ||
        assignedPartitions.length === 0 ||
        assignedPartitions.some(({ topicId }) => topics.has(topicId)),
    );
    if (mayRead) activeGroups++;
  }
  for (const ofGroup of image.shareStates.values())
    for (const [topicId, partitions] of ofGroup)
      for (const { ranges } of topics.has(topicId) ? partitions.values() : [])
        for (const { holder, firstOffset, lastOffset } of ranges)
          if (holder) runningJobs += lastOffset - firstOffset + 1;
  return { activeGroups, runningJobs };
}
