/** Handles the cut that a standby holds: its beginning, each step to a later cut, its promotion and its retirement. */

import type { ControllerConfig } from '../../../core/cluster/controller/config.ts';
import { type Decision, Draft } from '../../../core/cluster/controller/draft.ts';
import { attempt } from '../../../core/cluster/controller/responses.ts';
import { setConfigs } from '../../../core/cluster/controller/topics/topic-configs.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { isSelected, selectsAll } from '../../../core/cluster/metadata/name-patterns.ts';
import type { RecordOf } from '../../../core/cluster/metadata/records.ts';
import { formerNameOf, isNamed } from '../../../core/cluster/metadata/sections/topics.ts';
import type { RequestOf, ResponseOf } from '../../../core/protocol/api.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../core/protocol/feature-levels.ts';
import { EMPTY_IMAGE } from '../../../node/metadata.ts';
import { changedItems, groupKey, progressPrefix, USER_PREFIX } from '../../metadata/followed-items.ts';
import type { StandbyCutImage } from '../../metadata/sections/standby-cuts.ts';
import { partitionsIn } from '../../metadata/sections/standbys.ts';
import { selectionOf } from '../../metadata/standby-selection.ts';
import { isLeased, MIRROR_STATE, type MirrorsDescription } from '../../protocol/messages/mirror.ts';
import type {
  CutPosition,
  DescribeHeldCut,
  HeldCut,
  RetireStandby,
  SealStandby,
  StoreCutRequest,
  StoreStandbyCut,
} from '../../protocol/messages/standby.ts';
import { dismissFeeders } from './access.ts';
import { sourceKeyOf } from './deferred-access.ts';
import { copiesOf, ItemWriter } from './items.ts';
import { freeName, hideCopy, sealedError } from './topics.ts';

const LOCAL_USERS_MAX = 20;

type Cut = NonNullable<StoreCutRequest['cut']>;

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);
const goneError = () =>
  new KafkaError('UNKNOWN_TOPIC_ID', 'a copy in the cut has just been deleted or promoted');

function cutOf(image: MetadataImage, mirror: string): StandbyCutImage {
  const cut = image.standbyCuts.get(mirror);
  if (cut) return cut;
  throw invalid(`the mirror ${mirror} keeps no standby`);
}

function update(draft: Draft, mirror: string, changes: Partial<RecordOf<'StandbyCut'>>): void {
  const { topics, items, ...fields } = cutOf(draft.image, mirror);
  draft.push({ type: 'StandbyCut', ...fields, ...changes });
}

/** Begins a standby with the first heartbeat of its mirror, which the draft already has. @throws KafkaError */
export function noteHeartbeat(
  draft: Draft,
  mirror: string,
  standby: { readonly deleteDelayMs: number } | null | undefined,
  wallMs: number,
): void {
  const { image } = draft;
  const cut = image.standbyCuts.get(mirror);
  const stored = image.mirrors.get(mirror);
  const sourceClusterId = stored?.sourceClusterId;
  // After a reversal of the link, the former standby is the source.
  const isReversed =
    image.standbys.has(mirror) && image.standbys.get(mirror)?.targetClusterId === sourceClusterId;
  if (!standby) {
    // An ordinary mirror can also run beside a standby in the other direction.
    if (isReversed && holdsOnlyCopies(image, mirror)) draft.push({ type: 'RemoveStandby', name: mirror });
    if (!cut) return;
    throw invalid(
      `the mirror ${mirror} keeps a standby; add --standby, or run "odradek mirror retire" first`,
    );
  }
  requireLevel(image, FEATURE_LEVEL.standbys, 'a standby requires');
  const { deleteDelayMs } = standby;
  if (deleteDelayMs < 0) throw invalid('the delay of deletions cannot be negative');
  if (cut && cut.deleteDelayMs !== deleteDelayMs) update(draft, mirror, { deleteDelayMs });
  // The mirror of the former direction registers again if it takes one more cut before it notices the promotion.
  if (cut && isReversed && stored && (selectsAll(stored.topicPatterns) || holdsOnlyCopies(image, mirror)))
    draft.push({ type: 'RemoveStandby', name: mirror });
  if (cut) return;
  // A supervisor may restart the mirror after the promotion, which must not make this cluster follow again.
  const hasPromoted = image.mirrorTopics.find((each) => each.mirror === mirror && each.endOffsets.length > 0);
  if (hasPromoted && copiesOf(image, mirror).size === 0) return;
  draft.push({
    type: 'StandbyCut',
    mirror,
    createdMs: Math.floor(wallMs),
    deleteDelayMs,
    isSealed: false,
    isWhole: false,
    metadataIndex: -1,
    timeMs: -1,
    syncedMs: -1,
    epoch: -1,
    sequence: 0,
    keptPrincipals: [],
  });
  if (isReversed) draft.push({ type: 'RemoveStandby', name: mirror });
  // A cluster that keeps other topics may have gained users for them.
  if (isReversed && stored && selectsAll(stored.topicPatterns)) followHandedOver(draft, mirror, stored);
  draft.note({ mirror, sourceClusterId }, 'Became a standby');
}

function holdsOnlyCopies({ standbys, topics }: MetadataImage, name: string): boolean {
  const held = [...(standbys.get(name)?.topics.keys() ?? [])];
  return held.length > 0 && held.every((topicId) => topics.get(topicId)?.isMirrored);
}

/**
 * Stores the users, ACLs, quotas and groups of a former primary as items of its source, which got them from here. The
 * mirror then removes those that the source has deleted since. `isOwn` keeps that from locking out the operators.
 */
function followHandedOver(draft: Draft, mirror: string, patterns: Parameters<typeof selectionOf>[1]): void {
  const all = changedItems(selectionOf(EMPTY_IMAGE, patterns), selectionOf(draft.image, patterns));
  // Progress is replaced when its topic enters the cut.
  const items = [...all].flatMap((item) => (item && !item.key.startsWith('progress ') ? [item] : []));
  items.sort((a, b) => (a.key < b.key ? -1 : 1));
  draft.pushAll(items.map(({ key, data }) => ({ type: 'StandbyItem', mirror, key, isOwn: true, data })));
}

/** Handles StoreStandbyCut. */
export function storeCut(
  image: MetadataImage,
  { mirror, epoch, sequence, keptPrincipals, isFromFeeder, items, cut }: StoreCutRequest,
  wallMs: number,
  config: ControllerConfig,
): Decision<ResponseOf<typeof StoreStandbyCut>> {
  const held = cutOf(image, mirror);
  const stored = image.mirrors.get(mirror);
  if (stored?.epoch !== epoch || (epoch === held.epoch && sequence < held.sequence))
    throw new KafkaError(
      'PRODUCER_FENCED',
      `another process or a later cut has reached the standby ${mirror}`,
    );
  if (
    held.isSealed ||
    image.mirrorTopics.find((each) => each.mirror === mirror && each.state === MIRROR_STATE.promoting)
  )
    throw sealedError(mirror);
  const draft = new Draft(image);
  update(draft, mirror, { epoch, sequence, keptPrincipals });
  const writer = new ItemWriter(draft, mirror, wallMs, config);
  const entered = cut ? storeTopics(draft, held, cut, wallMs, config, writer.notes) : [];
  for (const item of items) {
    if (isFromFeeder) writer.feed(item);
    else writer.write(item);
  }
  if (entered.length > 0) {
    // A copy that was made again lacks the progress that has not changed, and an adopted one has its own.
    const prefixes = new Set(entered.map(progressPrefix));
    const { length } = progressPrefix(entered[0] as string);
    writer.repeat((key) => prefixes.has(key.slice(0, length)));
    writer.clearOthers(entered, (groupId) => isSelected(stored.groupPatterns, groupId));
  }
  if (cut) {
    const { metadataIndex, timeMs, syncedMs } = cut;
    update(draft, mirror, { metadataIndex, timeMs, syncedMs, isWhole: true });
  } else if (cutOf(draft.image, mirror).items !== held.items) update(draft, mirror, { isWhole: false });
  return { draft, reply: () => ({ notes: Array.from(writer.notes, ([key, text]) => ({ key, text })) }) };
}

/** Stores the positions and configs of a cut, and returns the source's ids of the topics that are new in it. */
function storeTopics(
  draft: Draft,
  held: StandbyCutImage,
  { topics, topicCount, droppedTopicIds, deletedTopicIds }: Cut,
  wallMs: number,
  config: ControllerConfig,
  notes: Map<string, string>,
): string[] {
  const { mirror } = held;
  const copyOf = (topicId: string) => {
    const [topic, copy] = [draft.image.topics.get(topicId), draft.image.mirrorTopics.get(topicId)];
    return topic?.isMirrored && isNamed(topic) && copy?.mirror === mirror ? { ...copy, topic } : undefined;
  };
  const entered: string[] = [];
  for (const topicId of deletedTopicIds) if (copyOf(topicId)) hideCopy(draft, held, topicId, wallMs);
  draft.pushAll(
    droppedTopicIds.map((topicId) => ({ type: 'StandbyPositions', mirror, topicId, partitions: null })),
  );
  for (const { topicId, configs, partitions } of topics) {
    const copy = copyOf(topicId);
    if (!copy || partitions.some(({ partition }) => !copy.topic.partitions[partition])) throw goneError();
    if (!held.topics.has(topicId)) entered.push(copy.sourceTopicId);
    const { name } = copy.topic;
    const { errorMessage } = attempt(() => setConfigs(draft, name, configs, config));
    if (errorMessage !== null) notes.set(topicId, `configs of topic ${name}: ${errorMessage}`);
  }
  draft.pushAll(
    topics.map(({ topicId, partitions }) => ({ type: 'StandbyPositions', mirror, topicId, partitions })),
  );
  if (cutOf(draft.image, mirror).topics.size !== topicCount) throw goneError();
  return entered;
}

/** Handles SealStandby. */
export function sealStandby(
  image: MetadataImage,
  { mirror, isSealed }: RequestOf<typeof SealStandby>,
  wallMs: number,
  config: ControllerConfig,
): Decision<HeldCut> {
  const draft = new Draft(image);
  if (isSealed) alignWithCut(draft, mirror, wallMs, config);
  else update(draft, mirror, { isSealed });
  return { draft, reply: () => heldCutIn(draft.image, cutOf(draft.image, mirror), false) };
}

/** Stops the cuts, and gives the names, groups, users and ACLs the state that they have in the held cut. @throws KafkaError */
function alignWithCut(draft: Draft, mirror: string, wallMs: number, config: ControllerConfig): void {
  const { topics, items, isSealed, timeMs } = cutOf(draft.image, mirror);
  update(draft, mirror, { isSealed: false });
  for (const [topicId] of inOrder(topics)) {
    const [topic, copy] = [draft.image.topics.get(topicId), draft.image.mirrorTopics.get(topicId)];
    if (!topic || !copy || isNamed(topic)) continue;
    const name = formerNameOf(topic);
    freeName(draft, mirror, { name, sourceTopicId: copy.sourceTopicId }, wallMs);
    if (draft.image.topicIds.get(name) !== topicId)
      throw new KafkaError(
        'TOPIC_ALREADY_EXISTS',
        `the cut needs the name of the topic ${name}; delete that topic`,
      );
  }
  const writer = new ItemWriter(draft, mirror, wallMs, config);
  writer.applyDeferred();
  writer.repeat(() => true);
  writer.clearOthers(copiesOf(draft.image, mirror).keys(), (groupId) => items.has(groupKey(groupId)));
  // Without its progress, a group would repeat or skip work.
  const [, lacking] = [...writer.notes].find(([key]) => key.startsWith('progress ')) ?? [];
  if (lacking) throw new KafkaError('POLICY_VIOLATION', `the standby cannot go to its cut: ${lacking}`);
  update(draft, mirror, { isSealed: true });
  if (!isSealed) draft.note({ mirror, timeMs }, 'Sealed a standby at its cut');
}

/** Ends a standby whose topics have all been promoted. Otherwise the cuts continue with the other topics. */
export function afterPromotion(draft: Draft, mirror: string): void {
  const { standbyCuts, topics, mirrors, mirrorTopics } = draft.image;
  const cut = standbyCuts.get(mirror);
  const left = [...copiesOf(draft.image, mirror).values()];
  if (left.length === 0) dismissFeeders(draft, mirror);
  if (!cut) return;
  if (left.length === 0) {
    draft.push({ type: 'RemoveStandbyCut', mirror });
    // The seal ends here, but the mirror process may still be creating the topics of its next cut.
    const lease = mirrors.get(mirror);
    if (lease) draft.push({ ...lease, type: 'Mirror', epoch: lease.epoch + 1 });
    return;
  }
  for (const [topicId] of inOrder(cut.topics))
    if (!topics.get(topicId)?.isMirrored)
      draft.push({ type: 'StandbyPositions', mirror, topicId, partitions: null });
  if (left.every(({ id }) => mirrorTopics.get(id)?.state !== MIRROR_STATE.promoting))
    update(draft, mirror, { isSealed: false });
}

/** Handles RetireStandby. The copies of a target stay read-only, and belong to an ordinary mirror. */
export function retireStandby(
  image: MetadataImage,
  name: string,
  wallMs: number,
): Decision<ResponseOf<typeof RetireStandby>> {
  const [wasSource, wasTarget] = [image.standbys.has(name), image.standbyCuts.has(name)];
  const mirror = image.mirrors.get(name);
  if (wasTarget && mirror && isLeased(mirror, wallMs))
    throw new KafkaError(
      'POLICY_VIOLATION',
      `the mirror ${name} is running as ${mirror.holder}; stop it first`,
    );
  const draft = new Draft(image);
  if (wasSource) draft.push({ type: 'RemoveStandby', name });
  if (wasTarget) draft.push({ type: 'RemoveStandbyCut', mirror: name });
  if (wasTarget) dismissFeeders(draft, name);
  if (wasSource || wasTarget) draft.note({ mirror: name, wasSource, wasTarget }, 'Retired a standby');
  return { draft, reply: () => ({ wasSource, wasTarget }) };
}

/** Handles DescribeHeldCut. */
export function describeHeldCut(
  image: MetadataImage,
  { mirror, withItemKeys }: RequestOf<typeof DescribeHeldCut>,
): Decision<ResponseOf<typeof DescribeHeldCut>> {
  const cut = image.standbyCuts.get(mirror);
  return {
    draft: new Draft(image),
    reply: () => ({ cut: cut ? heldCutIn(image, cut, withItemKeys) : null }),
  };
}

function heldCutIn(image: MetadataImage, cut: StandbyCutImage, withItemKeys: boolean): HeldCut {
  const topics = inOrder(cut.topics).flatMap(([topicId, partitions]) => {
    const [topic, copy] = [image.topics.get(topicId), image.mirrorTopics.get(topicId)];
    if (!topic || !copy) return [];
    return {
      name: formerNameOf(topic),
      topicId,
      sourceTopicId: copy.sourceTopicId,
      partitions: partitionsIn(partitions) as CutPosition[],
    };
  });
  return {
    ...cut,
    topics,
    itemKeys: withItemKeys ? [...new Set(Array.from(cut.items.keys(), sourceKeyOf))] : [],
  };
}

/** Returns the standbys for DescribeMirrors. */
export function describeStandbyCuts(image: MetadataImage): NonNullable<MirrorsDescription['standbys']> {
  return inOrder(image.standbyCuts).map(([, cut]) => {
    const local = image.scramCredentials.filter((_, key) => !cut.items.has(USER_PREFIX + key));
    const localUsers = [...new Set(Array.from(local.values(), ({ user }) => user))].sort();
    return { ...cut, localUsers: localUsers.slice(0, LOCAL_USERS_MAX) };
  });
}
