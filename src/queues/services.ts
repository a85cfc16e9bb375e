/** Assembles the server side of queues: the scheduler of delayed records, job tracking, and the share partitions. */

import { boundedLogger } from '../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../core/platform/metrics/silent-meter.ts';
import { ListOffsets } from '../core/protocol/messages/list-offsets.ts';
import { Metadata } from '../core/protocol/messages/metadata.ts';
import type { Attached, NodeParts } from '../core/server/feature.ts';
import type { NodeService } from '../core/server/node-service.ts';
import { ShareCoordinator } from './coordinator/coordinator.ts';
import { CopyEraser } from './copies/copy-eraser.ts';
import { unfinishedJobsOffset } from './job-holds.ts';
import { checkAdd } from './jobs/command-checks.ts';
import { JobTracker } from './jobs/tracker.ts';
import { DiscardShareRecords } from './protocol/messages/share-records.ts';
import { WriteShareState } from './protocol/messages/write-share-state.ts';
import { Scheduler } from './scheduler/scheduler.ts';
import { DeadLetterIndexes } from './share/dead-letter-index.ts';
import { FormerLeaders } from './share/former-leaders.ts';
import { ShareMover } from './share/mover.ts';
import { ShareRetention } from './share/retention.ts';
import { ShareService } from './share/service.ts';
import { StateWriter } from './share/state-writer.ts';

const PEER_TIMEOUT_MS = 3000;

/** Creates the services of queues on one node. */
export function createQueues(node: NodeParts): Attached {
  const { config, settings, store, logs, replicas, platform, erasure, sender, link, lifecycle, catchUp } =
    node;
  const ports = node.ports('queues');
  const image = () => store.image;
  const scheduler = new Scheduler({
    ...ports,
    nodeId: config.nodeId,
    image,
    replicas,
    slabs: logs.slabs,
    checkAdd,
    delayedRecordsMax: config.limits.delayedRecordsMax,
    hasReserve: config.edition !== undefined,
    sendToCoordinator: (api, request) => link.send(api, request, PEER_TIMEOUT_MS, 'forward'),
    leaders: sender.leaders('produce', PEER_TIMEOUT_MS),
  });
  const leaseMs = config.limits.brokerSessionTimeoutMs;
  const formerLeaders = new FormerLeaders({
    ...ports,
    nodeId: config.nodeId,
    leaseMs,
    image,
    appliedIndex: async (id) => {
      const request = { topics: [], allowAutoTopicCreation: false };
      return (await sender.on('control')(id, Metadata, request, PEER_TIMEOUT_MS)).metadataOffset ?? -1;
    },
  });
  const shares = new ShareService({
    ...ports,
    image,
    replicas,
    limits: config.limits,
    mover: new ShareMover({ ...ports, image, writer: (name) => scheduler.writer(name) }),
    hasLease: () => lifecycle.sessionAgeMs < leaseMs && !formerLeaders.mayDeliver,
    writeState: (request) => link.send(WriteShareState, request),
  });
  const stateWriter = new StateWriter({
    ...ports,
    meter: ports.meter ?? silentMeter,
    writeState: (request) => link.send(WriteShareState, request),
  });
  const jobs = new JobTracker({
    ...ports,
    nodeId: config.nodeId,
    image,
    replicas,
    slabs: logs.slabs,
    bytesMax: config.limits.trackedJobsBytesMax,
    erasure,
    disk: platform.disk,
    spareDiskBytes: () => logs.spareBytes,
    leaders: sender.leaders('produce', PEER_TIMEOUT_MS),
    hasLease: () => lifecycle.sessionAgeMs < leaseMs,
    confirmImage: () => catchUp.confirm(),
    stateWriter,
    writer: (name) => scheduler.writer(name),
    sendDiscard: (leaderId, request) =>
      sender.on('produce')(leaderId, DiscardShareRecords, request, PEER_TIMEOUT_MS),
  });
  const retention = new ShareRetention({
    ...ports,
    image,
    replicas,
    logs,
    erasure,
    intervalMs: Math.min(config.limits.retentionCheckMs, (erasure?.batchMs ?? Number.POSITIVE_INFINITY) / 4),
  });
  const services: NodeService[] = [
    // Share partitions write through the scheduler, so it closes after them.
    scheduler,
    stateWriter,
    jobs,
    // It must know of a handover before the share partitions deliver records as the new leader.
    formerLeaders,
    shares,
    { start: () => retention.start(), close: () => retention.stop() },
  ];
  if (erasure) {
    const leaders = sender.leaders('produce', PEER_TIMEOUT_MS);
    services.push(new CopyEraser({ ...ports, erasure, image, replicas, logs, leaders }));
  }
  const shareCoordinator = new ShareCoordinator({
    ...node.ports('coordinator'),
    groups: node.active.coordinator,
    listOffsets: (leaderId, request, timeoutMs) =>
      sender.on('control')(leaderId, ListOffsets, request, timeoutMs),
  });
  const flows = {
    get isStrict() {
      return settings.config.edition !== undefined;
    },
    logger: boundedLogger(node.ports('requests').logger, ports.clock),
    send: sender.on('produce'),
  };
  return {
    context: {
      scheduler,
      jobs,
      shares,
      shareCoordinator,
      flows,
      deadLetters: new DeadLetterIndexes(ports.timers),
    },
    coordinator: { handlerOf: (api) => (api === WriteShareState ? shareCoordinator.write : undefined) },
    replicaServices: services,
    logHolds: {
      neededOffset: (log) => unfinishedJobsOffset(image(), settings.config.topicPolicy, log),
      uncompactedFromOffset: ({ topicId }) =>
        Math.min(
          jobs.stores.uncompactedFromOffset(topicId),
          // A short deadline lets tombstones expire sooner than a load ends.
          erasure && scheduler.isLoading(topicId) ? 0 : Number.POSITIVE_INFINITY,
        ),
    },
    onAssigned({ changed, removed }) {
      scheduler.onAssignments(changed);
      jobs.onAssignments([...changed, ...removed]);
    },
    closeFiles: () => jobs.stores.close(),
  };
}
