import type { RecordDeclarations, RecordIn } from '../section.ts';
import { acls } from './acls.ts';
import { backups } from './backups.ts';
import { brokerConfigs } from './broker-configs.ts';
import { brokers } from './brokers.ts';
import { clientQuotas } from './client-quotas.ts';
import { consoleSessions } from './console-sessions.ts';
import { featureLevel } from './feature-level.ts';
import { freezes } from './freezes.ts';
import { groupConfigs } from './group-configs.ts';
import { groups } from './groups.ts';
import { keyUsage } from './key-usage.ts';
import { mirrors } from './mirrors.ts';
import { missedDeletions } from './missed-deletions.ts';
import { nodeSettings } from './node-settings.ts';
import { offsetTombstones } from './offset-tombstones.ts';
import { operation } from './operation.ts';
import { producerIds } from './producer-ids.ts';
import { queueLimiters } from './queue-limiters.ts';
import { remoteLogs } from './remote-logs.ts';
import { removedBrokers } from './removed-brokers.ts';
import { retiredJobTopics } from './retired-job-topics.ts';
import { rewinds } from './rewinds.ts';
import { roles } from './roles.ts';
import { scramCredentials } from './scram-credentials.ts';
import { sessionEnds } from './session-ends.ts';
import { shareState } from './share-state.ts';
import { standbyCuts } from './standby-cuts.ts';
import { standbys } from './standbys.ts';
import { topicOrigins } from './topic-origins.ts';
import { topics } from './topics.ts';
import { transactions } from './transactions.ts';

/** The parts that make up the cluster metadata, in the order in which they are written to a snapshot. */
export const SECTIONS = [
  featureLevel,
  brokers,
  removedBrokers,
  nodeSettings,
  brokerConfigs,
  clientQuotas,
  offsetTombstones,
  topics,
  remoteLogs,
  topicOrigins,
  retiredJobTopics,
  producerIds,
  groups,
  missedDeletions,
  transactions,
  acls,
  roles,
  scramCredentials,
  sessionEnds,
  consoleSessions,
  backups,
  groupConfigs,
  shareState,
  keyUsage,
  queueLimiters,
  freezes,
  mirrors,
  standbys,
  standbyCuts,
  rewinds,
  operation,
] as const;

type AnySection = (typeof SECTIONS)[number];
type RecordOfEach<S> = S extends { readonly records: infer R extends RecordDeclarations }
  ? RecordIn<R>
  : never;
type Intersection<T> = (T extends unknown ? (each: T) => void : never) extends (all: infer All) => void
  ? All
  : never;

/** The union of all record types in the metadata log. */
export type SectionRecord = RecordOfEach<AnySection>;
/** The complete cluster metadata: the combined state of the brokers, topics, groups and all other `SECTIONS`. */
export type MetadataState = Readonly<Intersection<AnySection['empty']>>;
