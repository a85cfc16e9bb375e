/**
 * A standby hides the copy of a deleted topic rather than deleting it, so a topic of the same name can be copied while
 * the held cut still needs the earlier one.
 */

import { type Decision, Draft } from '../../../core/cluster/controller/draft.ts';
import type { MetadataImage, TopicImage } from '../../../core/cluster/metadata/image.ts';
import { formerNameOf } from '../../../core/cluster/metadata/sections/topics.ts';
import type { RequestOf, ResponseOf } from '../../../core/protocol/api.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { topicNameProblem } from '../../../core/protocol/topics/topic-name.ts';
import type { StandbyCutImage } from '../../metadata/sections/standby-cuts.ts';
import { MIRROR_STATE } from '../../protocol/messages/mirror.ts';
import { type RecoverTopic, recoveryMirrorOf } from '../../protocol/messages/standby.ts';
import { clearProgress, readersOf } from './groups.ts';

/** Hides a copy. The stored items can bring back the progress of its groups. */
export function hideCopy(draft: Draft, cut: StandbyCutImage, topicId: string, wallMs: number): void {
  const deleteAtMs = Math.floor(wallMs) + cut.deleteDelayMs;
  draft.push({ type: 'HideTopic', topicId, deleteAtMs });
  const topic = draft.image.topics.get(topicId) as TopicImage;
  for (const groupId of readersOf(draft.image, topicId)) clearProgress(draft, topic, groupId);
  draft.note({ topic: formerNameOf(topic), topicId, deleteAtMs }, 'Hid the copy of a deleted topic');
}

/**
 * Takes a name from a standby's copy of another topic of the source. A hidden copy of the wanted topic gets it back.
 * @throws KafkaError
 */
export function freeName(
  draft: Draft,
  mirror: string,
  { name, sourceTopicId }: { readonly name: string; readonly sourceTopicId: string },
  wallMs: number,
): void {
  const { standbyCuts, mirrorTopics, topicIds, topics } = draft.image;
  const cut = standbyCuts.get(mirror);
  if (!cut) return;
  const holder = mirrorTopics.get(topicIds.get(name) ?? '');
  if (holder?.sourceTopicId === sourceTopicId) return;
  if (cut.isSealed) throw sealedError(mirror);
  if (holder?.mirror === mirror && holder.state !== MIRROR_STATE.promoted)
    hideCopy(draft, cut, holder.topicId, wallMs);
  const hidden = mirrorTopics.find(
    (each) =>
      each.mirror === mirror &&
      each.sourceTopicId === sourceTopicId &&
      topics.get(each.topicId)?.deleteAtMs !== undefined,
  );
  if (hidden && !draft.image.topicIds.has(name))
    draft.push({ type: 'ShowTopic', topicId: hidden.topicId, name });
}

export const sealedError = (mirror: string): KafkaError =>
  new KafkaError('PRODUCER_FENCED', `the standby ${mirror} is being promoted`);

/** Lists the hidden copies, those that will be deleted first at the start. */
export function hiddenCopies({
  mirrorTopics,
  topics,
}: MetadataImage): { name: string; topicId: string; mirror: string; deleteAtMs: number }[] {
  return [...mirrorTopics.values()]
    .flatMap(({ topicId, mirror }) => {
      const topic = topics.get(topicId);
      return topic?.deleteAtMs === undefined
        ? []
        : { name: formerNameOf(topic), topicId, mirror, deleteAtMs: topic.deleteAtMs };
    })
    .sort((a, b) => a.deleteAtMs - b.deleteAtMs || (a.name < b.name ? -1 : 1));
}

/** Handles RecoverTopic. The copy moves to a mirror without a process, so that it can be promoted on its own. */
export function recoverTopic(
  image: MetadataImage,
  { topic: name, newName }: RequestOf<typeof RecoverTopic>,
): Decision<ResponseOf<typeof RecoverTopic>> {
  const hidden = hiddenCopies(image).findLast(
    (each) => each.name === name && !image.standbyCuts.get(each.mirror)?.topics.has(each.topicId),
  );
  const copy = image.mirrorTopics.get(hidden?.topicId ?? '');
  const former = image.mirrors.get(hidden?.mirror ?? '');
  if (!copy || !former)
    throw new KafkaError(
      'RESOURCE_NOT_FOUND',
      `there is no deleted topic ${name}; "odradek mirror status" lists those that are kept`,
    );
  const problem = topicNameProblem(newName);
  if (problem) throw new KafkaError('INVALID_TOPIC_EXCEPTION', problem);
  if (image.topicIds.has(newName) || image.stagedTopicIds.has(newName))
    throw new KafkaError(
      'TOPIC_ALREADY_EXISTS',
      `the topic ${newName} exists already; choose another name with --as`,
    );
  const mirror = recoveryMirrorOf(copy.mirror);
  const draft = new Draft(image);
  if (!image.mirrors.has(mirror))
    draft.push({ type: 'Mirror', ...former, name: mirror, holder: '', notes: [] });
  draft.push(
    { type: 'ShowTopic', topicId: copy.topicId, name: newName },
    {
      type: 'MirrorTopic',
      ...copy,
      mirror,
      state: MIRROR_STATE.stopped,
      problem: `the source deleted ${name}`,
    },
  );
  draft.note({ topic: name, newName, topicId: copy.topicId }, 'Recovered the copy of a deleted topic');
  return { draft, reply: () => ({ mirror }) };
}
