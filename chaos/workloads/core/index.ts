/**
 * Lists the client workloads. A run's seed determines which are active and at what rate. `workload.ts`
 * defines the interface, and `action-loop.ts` is a helper for periodic actions.
 */

import type { WorkloadKind } from '../workload.ts';
import { churningGroup, mixedGroup } from './churning-group.ts';
import { compacted } from './compacted.ts';
import { configs } from './configs.ts';
import { group } from './group.ts';
import { latestOffsets } from './latest-offsets.ts';
import { moves } from './moves.ts';
import { offsets } from './offsets.ts';
import { partitions } from './partitions.ts';
import { bursts, compressed, large, producers, wide } from './producers.ts';
import { reader, wanderer } from './readers.ts';
import { recreated } from './recreated.ts';
import { retention } from './retention.ts';
import { staticGroup } from './static-group.ts';
import { topics } from './topics.ts';
import { transactions } from './transactions.ts';
import { unsynced } from './unsynced.ts';
import { voters } from './voters.ts';
import { weakAcks } from './weak-acks.ts';

export const WORKLOADS = [
  producers,
  bursts,
  reader,
  wanderer,
  group,
  churningGroup,
  topics,
  offsets,
  partitions,
  configs,
  latestOffsets,
  compressed,
  large,
  wide,
  weakAcks,
  voters,
  retention,
  recreated,
  unsynced,
  mixedGroup,
  staticGroup,
  transactions,
  moves,
  compacted,
] as const satisfies readonly WorkloadKind[];
