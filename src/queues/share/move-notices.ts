/**
 * The records that accompany a moved job in its transaction: the command that updates a tracked job's status, and
 * the failure for the caller of a request. No worker writes these if the job dies because its workers crash.
 */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { DEAD_LETTER_HEADER } from '../../core/protocol/topics/dead-letter-headers.ts';
import { shortenedText, withErrorFitted } from '../../core/protocol/topics/dead-letter-size.ts';
import { queueOf } from '../metadata/queue-topics.ts';
import { JOB_ID_HEADER, REPLY_ERROR_HEADER, REPLY_ID_HEADER } from '../protocol/delay-headers.ts';
import {
  commandRecord,
  statusTopicOf,
  TRACKING_HEADER,
  textBytes,
  trackedDelayKey,
  trackingOf,
  trackingText,
} from '../protocol/job-tracking.ts';
import { JOB_COMMAND } from '../protocol/messages/update-jobs.ts';
import { type OutgoingRecord, whyUndeliverable } from '../scheduler/routing.ts';
import type { MovableRecord, MoveKind, MoveSource } from './move-source.ts';

const ID_BYTES_MAX = 1024;

/** Returns the records to write for a moved job. The first is its copy. */
export function withNotices(
  image: MetadataImage,
  { groupId, topicId, partition }: MoveSource,
  kind: MoveKind,
  { offset, deliveryCount, dueMs }: MovableRecord,
  copy: OutgoingRecord,
): OutgoingRecord[] {
  const from = image.topics.get(topicId);
  const { headers = [] } = copy;
  // Another group that reads the queue's topic has no say in the outcome of its jobs.
  if (!from || ![groupId, `${groupId}.high`, `${groupId}.low`].includes(from.name)) return [copy];
  const header = (name: string) => headers.findLast(({ key }) => key === name)?.value ?? undefined;
  const error = kind === 'dead' ? header(DEAD_LETTER_HEADER.message) : undefined;
  const records = [copy];
  const replyId = header(REPLY_ID_HEADER);
  const replies = image.topicByName(`${groupId}.replies`);
  if (error && replyId && replies && queueOf(image, replies) === groupId) {
    const failure = [{ key: REPLY_ERROR_HEADER, value: error }];
    const whole = { topic: replies.name, partition: 0, key: replyId, value: null, headers: failure };
    const reply = withErrorFitted(whole, replies.config.maxMessageBytes, [REPLY_ERROR_HEADER]);
    // The caller has a timeout, so an outage of the reply topic need not hold up dead letters.
    if (reply.headers.length > 0 && !whyUndeliverable(image, reply)) records.push(reply);
  }
  const tracking = trackingOf(headers);
  const id = header(JOB_ID_HEADER);
  if (!tracking || !id || id.length > ID_BYTES_MAX) return records;
  if (kind === 'dead') {
    const value = textBytes(trackingText({ ...tracking, wasDead: true }));
    records[0] = {
      ...copy,
      headers: headers.map((each) => (each.key === TRACKING_HEADER ? { ...each, value } : each)),
    };
  } else records[0] = { ...copy, key: textBytes(trackedDelayKey(tracking)) };
  const status = image.topicByName(statusTopicOf(tracking.owner));
  if (!status?.config.jobs?.targets.includes(from.name)) return records;
  const commandWith = (text: Uint8Array | undefined) =>
    commandRecord(`${topicId}:${partition}:${offset}`, {
      type: kind === 'dead' ? JOB_COMMAND.fail : JOB_COMMAND.moved,
      id: readUtf8(id),
      token: tracking.token,
      tracking: trackingText(tracking),
      topic: from.name,
      partition,
      offset,
      attempt: deliveryCount,
      text: text ? readUtf8(text) : null,
      dueAt: Math.ceil(dueMs),
    });
  let command = commandWith(error);
  const excess = sizeAsBatch(command) - status.config.maxMessageBytes;
  if (error && excess > 0) command = commandWith(shortenedText(error, error.length - excess));
  return [...records, { topic: status.name, partition: 0, ...command }];
}
