/**
 * Records a queue's share requests and responses on the nodes. A worker cannot tell when its lock began or
 * ended, and it never sees the deliveries that were lost on the way.
 */

import { readUtf8 } from '../../../src/core/protocol/bytes/utf8.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { splitBatches } from '../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords, type RecordData } from '../../../src/core/protocol/records/record-decoder.ts';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import type { OffsetRange } from '../../../src/queues/metadata/share-ranges.ts';
import {
  ATTEMPTS_HEADER,
  JOB_DUE_HEADER,
  JOB_ID_HEADER,
} from '../../../src/queues/protocol/delay-headers.ts';
import {
  ACKNOWLEDGE_TYPE,
  type AcknowledgementBatch,
  LEASE_GRACE_MS,
  type ShareAcknowledgeRequest,
} from '../../../src/queues/protocol/messages/share-acknowledge.ts';
import type { ShareFetchResponse } from '../../../src/queues/protocol/messages/share-fetch.ts';
import type { Confirmations } from '../../../src/queues/share/confirmations.ts';
import { type Acknowledge, positionOf } from '../../checker/queues/history.ts';
import { jobName, type QueueRun, SCHEDULE } from './queue-run.ts';

const KINDS = new Map(Object.entries<number>(ACKNOWLEDGE_TYPE).map(([kind, type]) => [type, kind]));

/** The unconfirmed acknowledgements that the fetches of each session have carried. */
const carried = new WeakMap<Confirmations, { readonly number: number; readonly events: Acknowledge[] }[]>();

const includes = (ranges: readonly OffsetRange[], offset: number): boolean =>
  ranges.some(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset);

/** Observes the running nodes and those that start later. Other queues of the run are ignored. */
export function tapLeaders(run: QueueRun): void {
  const tap = (node: OdradekNode) => {
    tapFetches(run, node);
    tapAcknowledgements(run, node);
    tapSessions(run, node);
  };
  const { nodes, onOpened } = run.context.cluster;
  for (const { node } of nodes) if (node) tap(node);
  onOpened.push((_, node) => tap(node));
}

function leaderState(node: OdradekNode, member: string, topicId: string, partition: number) {
  const { topicName, leaderEpoch = -1 } = node.replicas.partition(topicId, partition)?.assignment ?? {};
  const monotonicMs = node.platform.clock.monotonicMs();
  return {
    partition: `${topicName}-${partition}`,
    member,
    node: node.config.nodeId,
    leaderEpoch,
    monotonicMs,
  };
}

function tapFetches(run: QueueRun, node: OdradekNode): void {
  const fetch = node.shares.fetch.bind(node.shares);
  const record = (member: string, { responses }: ShareFetchResponse) => {
    for (const { topicId, partitions } of responses)
      for (const { partitionIndex, records, acquiredRecords } of partitions) {
        const leader = leaderState(node, member, topicId, partitionIndex);
        const all = records.flatMap(splitBatches).flatMap((batch) => decodeRecords(batch));
        for (const each of all) {
          const { deliveryCount } = acquiredRecords.find((range) => includes([range], each.offset)) ?? {};
          if (deliveryCount === undefined) continue;
          run.record({
            type: 'deliver',
            ...jobIn(each),
            ...leader,
            deliveryCount,
            latestWallMs: run.clocks.latestMs,
          });
        }
      }
  };
  node.shares.fetch = (request) => {
    const { session } = request;
    if (session.groupId !== run.name) return fetch(request);
    const events = recordAcknowledgements(run, node, session.memberId, request.request).flat();
    const number = request.request.acknowledgementNumber ?? 0;
    const { confirmations } = session;
    if (number > 0) carried.set(confirmations, [...(carried.get(confirmations) ?? []), { number, events }]);
    const response = fetch(request);
    run.watch(
      response.then((fetched) => {
        record(session.memberId, fetched);
        noteConfirmed(confirmations);
      }),
    );
    return response;
  };
}

function noteConfirmed(confirmations: Confirmations): void {
  const pending = carried.get(confirmations) ?? [];
  while (pending[0] && pending[0].number <= confirmations.confirmedNumber)
    for (const event of pending.shift()?.events ?? []) event.isConfirmed = true;
}

function headerOf({ headers }: RecordData, name: string): string {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? readUtf8(value) : '';
}

function jobIn(record: RecordData) {
  const value = record.value ? readUtf8(record.value) : '';
  const tick = { dueMs: Number(headerOf(record, JOB_DUE_HEADER)), enteredMs: record.timestamp };
  return {
    job: jobName({ id: headerOf(record, JOB_ID_HEADER), value }),
    offset: record.offset,
    key: record.key && readUtf8(record.key),
    priorAttempts: Number(headerOf(record, ATTEMPTS_HEADER)),
    ...(value === SCHEDULE && { tick }),
  };
}

/** Returns the events by partition. */
function recordAcknowledgements(
  run: QueueRun,
  node: OdradekNode,
  member: string,
  { topics }: Pick<ShareAcknowledgeRequest, 'topics'>,
): Acknowledge[][] {
  const wallMs = run.clocks.trueMs - run.clocks.behindMs;
  return topics.flatMap(({ topicId, partitions }) =>
    partitions.map(({ partitionIndex, acknowledgementBatches }) => {
      const leader = leaderState(node, member, topicId, partitionIndex);
      return acknowledgementBatches
        .flatMap(offsetsIn)
        .map((each) =>
          run.record<Acknowledge>({ type: 'acknowledge', ...each, ...leader, wallMs, isConfirmed: false }),
        );
    }),
  );
}

function tapAcknowledgements(run: QueueRun, node: OdradekNode): void {
  const acknowledge = node.shares.acknowledge.bind(node.shares);
  node.shares.acknowledge = async (session, request) => {
    if (session.groupId !== run.name) return acknowledge(session, request);
    const byPartition = recordAcknowledgements(run, node, session.memberId, request);
    if (request.isReport) {
      const kept = byPartition.flat().map(positionOf);
      run.record({ type: 'disconnect', member: session.memberId, node: node.config.nodeId, kept });
    }
    const response = await acknowledge(session, request);
    if (request.confirmsFetches) noteConfirmed(session.confirmations);
    const results = response.responses.flatMap(({ partitions }) => partitions);
    for (const [index, { errorCode, notAcquired = [] }] of results.entries())
      for (const event of byPartition[index] ?? [])
        event.isConfirmed = errorCode === ERROR_CODE.NONE && !includes(notAcquired, event.offset);
    return response;
  };
}

function offsetsIn({ firstOffset, lastOffset, acknowledgeTypes: types }: AcknowledgementBatch) {
  return Array.from({ length: lastOffset - firstOffset + 1 }, (_, index) => ({
    kind: KINDS.get(types[index] ?? types[0] ?? -1) as Acknowledge['kind'],
    offset: firstOffset + index,
  }));
}

function tapSessions(run: QueueRun, { shares: { sessions }, config }: OdradekNode): void {
  const end = sessions.end.bind(sessions);
  sessions.end = (session, cause) => {
    // A lease outlasts its connection by the grace period, so a shorter one can only expire, whatever the fault.
    const isKept =
      cause === 'disconnected' &&
      session.leaseId !== undefined &&
      session.heldRecords > 0 &&
      run.settings.lockDurationMs < LEASE_GRACE_MS;
    if (session.groupId === run.name && !isKept)
      run.record({ type: 'disconnect', member: session.memberId, node: config.nodeId });
    end(session, cause);
  };
}
