/** Applies the items of a source's metadata (`followed-items.ts`) to a standby. No record is written unchecked. */

import { copySessionEnd } from '../../../core/cluster/controller/access/session-ends.ts';
import type { ControllerConfig } from '../../../core/cluster/controller/config.ts';
import type { Draft } from '../../../core/cluster/controller/draft.ts';
import { replaceGroup } from '../../../core/cluster/controller/group-configs.ts';
import { attempt } from '../../../core/cluster/controller/responses.ts';
import type { MetadataImage, TopicImage } from '../../../core/cluster/metadata/image.ts';
import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import type { MetadataRecord, RecordOf } from '../../../core/cluster/metadata/records.ts';
import { entryAt } from '../../../core/cluster/metadata/roles.ts';
import { aclKey } from '../../../core/cluster/metadata/sections/acls.ts';
import { credentialKey } from '../../../core/cluster/metadata/sections/scram-credentials.ts';
import { isNamed } from '../../../core/cluster/metadata/sections/topics.ts';
import { endInItemKey } from '../../../core/cluster/metadata/session-end-keys.ts';
import { isEqual } from '../../../core/protocol/access/scram.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { progressPrefix } from '../../metadata/followed-items.ts';
import type { StandbyCutImage } from '../../metadata/sections/standby-cuts.ts';
import { MIRROR_STATE } from '../../protocol/messages/mirror.ts';
import type { CutItem } from '../../protocol/messages/standby.ts';
import { feedersOf, followAcl, followQuotas, followUser, keptPrincipalsOf } from './access.ts';
import { checkKey, DEFERRED_PREFIX, givesAccess, isOfGroup, sourceKeyOf } from './deferred-access.ts';
import {
  clearProgress,
  ensureGroup,
  followOffsets,
  followShares,
  followTopology,
  readersOf,
  removeGroup,
} from './groups.ts';

/** Returns the read-only copies of a mirror that have a name, by the id of the source's topic. */
export function copiesOf(image: MetadataImage, mirror: string): Map<string, TopicImage> {
  const copies = new Map<string, TopicImage>();
  for (const each of image.mirrorTopics.values()) {
    const topic = image.topics.get(each.topicId);
    if (topic && isNamed(topic) && each.mirror === mirror && each.state !== MIRROR_STATE.promoted)
      copies.set(each.sourceTopicId, topic);
  }
  return copies;
}

/** Writes items into one draft, after the draft's changes to topics. */
export class ItemWriter {
  /** The reasons why items are not followed, by their key. */
  readonly notes = new Map<string, string>();
  readonly #draft: Draft;
  readonly #mirror: string;
  readonly #wallMs: number;
  readonly #config: ControllerConfig;
  #knownCopies: ReadonlyMap<string, TopicImage> | undefined;
  #kept: ReadonlySet<string> | undefined;

  constructor(draft: Draft, mirror: string, wallMs: number, config: ControllerConfig) {
    this.#draft = draft;
    this.#mirror = mirror;
    this.#wallMs = Math.floor(wallMs);
    this.#config = config;
  }

  /** Stores an item and applies it. An item that cannot be applied is stored too, so a promotion can try again. */
  write({ key, data }: CutItem): void {
    this.#defer(key, null);
    const stored = this.#cut.items.get(key);
    const known = data ?? stored?.data;
    if (!known) return;
    const records = this.#draft.image.format.decode(known);
    const isOwn = stored?.isOwn ?? exists(this.#draft.image, records[0]);
    const end = endInItemKey(key);
    const { errorMessage } = attempt(() => {
      if (!end) this.#apply(records, data === null, isOwn);
      else if (data) copySessionEnd(this.#draft, end, this.#wallMs);
    });
    if (errorMessage !== null) this.notes.set(key, errorMessage);
    // A removal that was not followed stays pending, so that the next mirror process reports it as well.
    const isStored = data ? stored && isEqual(stored.data, data) : errorMessage !== null;
    if (!isStored) this.#draft.push({ type: 'StandbyItem', mirror: this.#mirror, key, isOwn, data });
  }

  /** Like `write`, but defers what could give access (`deferred-access.ts`). @throws KafkaError */
  feed(item: CutItem): void {
    const { key, data } = item;
    const applied = this.#cut.items.get(key)?.data;
    const known = data ?? applied;
    const [first] = known ? this.#draft.image.format.decode(known) : [];
    if (known) checkKey(key, first);
    // An item without records only ends sessions.
    if (!first || isOfGroup(first) || (!data && givesAccess(first))) this.write(item);
    else if (!data) this.#defer(key, new Uint8Array(0));
    else this.#defer(key, applied && isEqual(applied, data) ? null : data);
  }

  /** Applies the deferred items, except the passwords of those who run the standby, and the ACLs of its feeder. */
  applyDeferred(): void {
    const { items, keptPrincipals } = this.#cut;
    const feeders = [keptPrincipals[0], ...feedersOf(this.#draft.image)];
    for (const [deferred, { data }] of inOrder(items.filter((_, key) => key.startsWith(DEFERRED_PREFIX)))) {
      const key = sourceKeyOf(deferred);
      const [first] = data.length > 0 ? this.#draft.image.format.decode(data) : [];
      const isProtected =
        first?.type === 'ScramCredential'
          ? this.#isKept(`User:${first.user}`)
          : first?.type === 'AccessControlEntry' && feeders.includes(first.principal);
      if (isProtected) this.#defer(key, null);
      else this.write({ key, data: first ? data : null });
    }
  }

  /** Applies the stored items again whose key is chosen. */
  repeat(isChosen: (key: string) => boolean): void {
    const chosen = [...this.#cut.items.filter((_, key) => isChosen(key))];
    for (const [key, { data }] of chosen.sort(([a], [b]) => (a < b ? -1 : 1))) this.write({ key, data });
  }

  /** Removes the progress that the source does not have, of the groups that are chosen. */
  clearOthers(sourceTopicIds: Iterable<string>, isChosen: (groupId: string) => boolean): void {
    for (const id of sourceTopicIds) {
      const topic = this.#copies.get(id);
      if (!topic) continue;
      for (const groupId of readersOf(this.#draft.image, topic.id))
        if (isChosen(groupId) && !this.#cut.items.has(progressPrefix(id) + groupId))
          clearProgress(this.#draft, topic, groupId);
    }
  }

  /** Null discards what was deferred. */
  #defer(sourceKey: string, data: Uint8Array | null): void {
    const key = DEFERRED_PREFIX + sourceKey;
    const stored = this.#cut.items.get(key)?.data;
    if (data ? !stored || !isEqual(stored, data) : stored)
      this.#draft.push({ type: 'StandbyItem', mirror: this.#mirror, key, isOwn: false, data });
  }

  get #cut(): StandbyCutImage {
    return this.#draft.image.standbyCuts.get(this.#mirror) as StandbyCutImage;
  }

  get #copies(): ReadonlyMap<string, TopicImage> {
    this.#knownCopies ??= copiesOf(this.#draft.image, this.#mirror);
    return this.#knownCopies;
  }

  readonly #isKept = (principal: string): boolean => {
    this.#kept ??= keptPrincipalsOf(this.#draft.image, this.#cut);
    return this.#kept.has(principal);
  };

  #apply(records: readonly MetadataRecord[], isRemoved: boolean, isOwn: boolean): void {
    const [draft, config, [first, second]] = [this.#draft, this.#config, records];
    const wanted = <Type extends MetadataRecord['type']>(type: Type) =>
      (isRemoved ? [] : records.filter((record) => record.type === type)) as RecordOf<Type>[];
    switch (first?.type) {
      case 'ScramCredential':
        followUser(draft, first, { isRemoved, isOwn, isKept: this.#isKept });
        break;
      case 'AccessControlEntry':
        followAcl(draft, first, { isRemoved, isOwn, isKept: this.#isKept });
        break;
      case 'ClientQuota':
        followQuotas(draft, first, wanted('ClientQuota'));
        break;
      case 'GroupConfig':
        if (!isPromotedQueue(draft.image, first.groupId))
          replaceGroup(draft, first.groupId, wanted('GroupConfig'), config, { isCopy: true });
        break;
      case 'CreateGroup':
        if (isRemoved) removeGroup(draft, first.groupId);
        else ensureGroup(draft, first, second?.type === 'ShareGroup', config);
        if (!isRemoved && second?.type === 'GroupTopology') followTopology(draft, second);
        break;
      case 'GroupOffsets':
      case 'SharePartition': {
        const isShare = first.type === 'SharePartition';
        const topic = this.#copies.get((isShare ? first.topicId : first.commits[0]?.topicId) ?? '');
        if (topic && isRemoved) clearProgress(draft, topic, first.groupId);
        if (!topic || isRemoved) break;
        ensureGroup(draft, { groupId: first.groupId, owner: null }, isShare, config);
        if (isShare) followShares(draft, topic, first.groupId, wanted('SharePartition'));
        else followOffsets(draft, topic, first, this.#wallMs);
        break;
      }
      default:
        throw new KafkaError('INVALID_REQUEST', `a standby does not follow ${first?.type} records`);
    }
  }
}

function exists(
  { scramCredentials, acls, roles }: MetadataImage,
  record: MetadataRecord | undefined,
): boolean {
  if (record?.type === 'ScramCredential') return scramCredentials.has(credentialKey(record));
  return record?.type === 'AccessControlEntry' && entryAt({ acls, roles }, aclKey(record)) !== undefined;
}

/** A queue that runs here has its own settings. The mark of a copy has no effect until its promotion. */
const isPromotedQueue = (image: MetadataImage, groupId: string): boolean =>
  image.topicByName(groupId)?.config.queueGroup === groupId;
