/** What the jobs of one status topic need from their node. */

import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import type { CallLimiter } from '../../core/platform/call-limiter.ts';
import type { Erasure } from '../../core/platform/erasure.ts';
import type { Isolation } from '../../core/platform/isolation.ts';
import type { Disk, Random } from '../../core/platform/ports.ts';
import type { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { OwnerWriter } from '../metadata/share-grants.ts';
import type { FollowerHost } from '../scheduler/log-follower.ts';
import type { TransactionalWriter } from '../scheduler/transactional-writer.ts';
import type { PageCache } from '../trees/page-cache.ts';
import type { JobMemory } from './memory-budget.ts';
import type { RelayHost } from './relay.ts';

export interface JobPorts extends RelayHost, FollowerHost {
  readonly nodeId: number;
  readonly random: Random;
  readonly disk: Disk;
  readonly erasure: Erasure | undefined;
  readonly stateWriter: OwnerWriter;
  readonly leaders: Pick<
    LeaderClient,
    'produce' | 'retry' | 'lookupKeys' | 'fetch' | 'listOffset' | 'leaderOf'
  >;
  /** Returns a transactional writer that fences the earlier ones of the same name. */
  writer(name: string): TransactionalWriter;
  /** False if this broker's session may have expired, so that another node may lead the partition. */
  hasLease(): boolean;
  /** Resolves once this node's image has every change that the controller had made before the call. */
  confirmImage(): Promise<void>;
}

/** Why a queue may not add jobs. */
export interface Shortage {
  readonly resource: 'memory' | 'disk';
  readonly error: KafkaError;
}

export interface JobHost extends JobPorts {
  readonly memory: JobMemory;
  readonly cache: PageCache;
  /** The sums over all open stores, which each of them updates. */
  readonly usage: { stores: number; objectBytes: number; residentBytes: number };
  /** Limits the reads of all searches for stray tickets, because a failover gives a node many queues at once. */
  readonly searchReads: CallLimiter;
  shortageOf(topicId: string): Shortage | undefined;
  /** True if the topics of a queue may have records. */
  hasRecords(queue: string): boolean;
  isolationOf(topicId: string): Isolation;
}
