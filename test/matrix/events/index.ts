import type { Event } from '../feature.ts';
import { acls } from './acls.ts';
import { failoverWithBacklog, fullNode } from './backlogs.ts';
import { pointInTime, restore } from './backups.ts';
import { degraded } from './degraded.ts';
import { dev } from './dev.ts';
import { erasure } from './erasure.ts';
import { forwardedPort } from './forwarded.ts';
import { growth } from './growth.ts';
import { forcedPromotion, plannedPromotion } from './promotions.ts';
import { removal } from './removal.ts';
import { retention } from './retention.ts';
import { rollingRestart, rollingUpgrade } from './rolling.ts';
import { changedCompression, movedReplicas, newPartitions, recreation } from './topics.ts';
import { tracing } from './tracing.ts';
import { lostLogs, olderDisk } from './wrong-node.ts';

/** The columns of the matrix. */
export const EVENTS: Readonly<Record<string, Event>> = {
  acls,
  removal,
  tracing,
  dev,
  forwarded: forwardedPort,
  restart: rollingRestart,
  upgrade: rollingUpgrade,
  degraded,
  unmounted: lostLogs,
  outdated: olderDisk,
  neighbour: fullNode,
  backlog: failoverWithBacklog,
  partitions: newPartitions,
  replicas: movedReplicas,
  growth,
  compression: changedCompression,
  retention,
  erasure,
  recreate: recreation,
  restore,
  until: pointInTime,
  planned: plannedPromotion,
  forced: forcedPromotion,
};
