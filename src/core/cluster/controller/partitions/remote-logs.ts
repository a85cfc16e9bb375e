/** Tiered storage (KIP-405): commits the uploads and deletions of partition leaders, and validates topic configs. */

import { ERROR_CODE, type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import type {
  AlterRemoteLogRequest,
  AlterRemoteLogResponse,
} from '../../../protocol/messages/alter-remote-log.ts';
import type { MetadataImage, TopicImage } from '../../metadata/image.ts';
import {
  acceptsStore,
  EMPTY_REMOTE_LOG,
  type RemoteContent,
  remoteLogIn,
} from '../../metadata/sections/remote-logs.ts';
import { topicConfigOf } from '../../metadata/topic-config.ts';
import type { ControllerConfig } from '../config.ts';
import { type Decision, Draft } from '../draft.ts';

/** Handles AlterRemoteLog. A repeated or delayed request changes nothing, because its version is stale. */
export function alterRemoteLog(
  image: MetadataImage,
  request: AlterRemoteLogRequest,
): Decision<AlterRemoteLogResponse> {
  const draft = new Draft(image);
  const problem = problemOf(image, request);
  if (problem) return { draft, reply: () => ({ errorCode: ERROR_CODE[problem], index: image.index }) };
  const { topicId, partition, version, upload, startOffset, endOffset, lastEpoch, entries } = request;
  if (upload && upload.storeId !== image.remoteStoreId)
    draft.push({ type: 'RemoteStore', storeId: upload.storeId });
  draft.push({
    type: 'RemoteLog',
    topicId,
    partition,
    version: version + 1,
    fenceIndex: upload ? image.index + 1 : remoteLogIn(image, topicId, partition).fenceIndex,
    startOffset,
    endOffset,
    lastEpoch,
    entries,
  });
  return { draft, reply: (index) => ({ errorCode: 0, index }) };
}

function problemOf(image: MetadataImage, request: AlterRemoteLogRequest): ErrorName | undefined {
  const { topicId, partition, upload } = request;
  const current = image.partition(topicId, partition);
  if (!current) return 'UNKNOWN_TOPIC_OR_PARTITION';
  if (request.leaderEpoch !== current.leaderEpoch) return 'FENCED_LEADER_EPOCH';
  const before = remoteLogIn(image, topicId, partition);
  if (!image.topics.get(topicId)?.config.tiering) return 'INVALID_UPDATE_VERSION';
  if (request.version !== before.version) return 'INVALID_UPDATE_VERSION';
  // The sweeper may already have deleted the objects of an upload that began before the fence.
  if (upload && upload.beginIndex < before.fenceIndex) return 'INVALID_UPDATE_VERSION';
  if (upload && !acceptsStore(image, upload.storeId)) return 'INVALID_UPDATE_VERSION';
  if (request.startOffset < before.startOffset || request.endOffset < before.endOffset)
    return 'INVALID_REQUEST';
  return isContiguous(request) ? undefined : 'INVALID_REQUEST';
}

function isContiguous({ startOffset, endOffset, entries }: RemoteContent): boolean {
  const [first] = entries;
  if (!first) return startOffset === endOffset;
  if (startOffset < first.baseOffset || startOffset >= first.endOffset) return false;
  return entries.every(
    (entry, i) =>
      entry.baseOffset < entry.endOffset && entry.endOffset === (entries[i + 1]?.baseOffset ?? endOffset),
  );
}

/**
 * Validates the configs of a new topic, or changes to those of an existing one, by Kafka's rules (KIP-950).
 * Topics without tiered storage are exempt, because earlier releases stored these configs unchecked.
 * @throws KafkaError
 */
export function checkTieringConfigs(
  image: MetadataImage,
  { hasObjectStore }: Pick<ControllerConfig, 'hasObjectStore'>,
  changes: readonly { readonly name: string; readonly value: string | null }[],
  existing?: TopicImage,
): void {
  const get = (name: string) => {
    const change = changes.findLast((each) => each.name === name);
    return change ? (change.value ?? undefined) : existing?.configs.get(name);
  };
  const effective = (name: string) => get(name) ?? image.topicDefaults.get(name);
  const invalid = (message: string) => new KafkaError('INVALID_CONFIG', message);
  const wasTiered = existing?.config.tiering !== undefined;
  // Parsing all configs allocates 5 kB, and one request can create 10,000 topics.
  if (!wasTiered && effective('remote.storage.enable') !== 'true') return;
  const { tiering, isCompacted, retentionMs, retentionBytes } = topicConfigOf({ get }, image.topicDefaults);
  if (!tiering) {
    if (get('remote.log.delete.on.disable') === 'true') return;
    throw invalid(
      'disabling remote.storage.enable deletes the remote data, so it requires remote.log.delete.on.disable=true; ' +
        'to keep the data readable and only stop uploads, set remote.log.copy.disable=true instead',
    );
  }
  if (!wasTiered && !hasObjectStore)
    throw invalid('remote.storage.enable requires an object store: set tieredStorage.url on every node');
  if (isCompacted)
    throw invalid(
      'a compacted topic cannot use tiered storage: remove compact from cleanup.policy, or do not set remote.storage.enable',
    );
  for (const [name, total] of [
    ['retention.ms', retentionMs],
    ['retention.bytes', retentionBytes],
  ] as const) {
    const local = Number(effective(`local.${name}`) ?? -2);
    if (local === -2 || local === total) continue;
    if (total >= 0 && (local === -1 || local > total))
      throw invalid(
        `local.${name} (${local === -1 ? 'unlimited' : local}) must not exceed ${name} (${total})`,
      );
    if (tiering.isCopyDisabled)
      throw invalid(`with remote.log.copy.disable=true, local.${name} must be -2 or equal to ${name}`);
  }
}

/** Empties the remote tier if the draft disables tiered storage for the topic, and fences uploads under way. */
export function dropRemoteLogsIfDisabled(draft: Draft, before: TopicImage): void {
  if (!before.config.tiering || draft.image.topics.get(before.id)?.config.tiering) return;
  draft.pushAll(
    before.partitions.map(({ topicId, partition }) => ({
      type: 'RemoteLog',
      topicId,
      partition,
      ...EMPTY_REMOTE_LOG,
      version: remoteLogIn(draft.image, topicId, partition).version + 1,
      fenceIndex: draft.base.index + 1,
    })),
  );
}
