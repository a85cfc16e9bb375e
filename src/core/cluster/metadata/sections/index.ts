import type { RecordDeclarations, RecordIn } from '../section.ts';
import { acls } from './acls.ts';
import { brokerConfigs } from './broker-configs.ts';
import { brokers } from './brokers.ts';
import { clientQuotas } from './client-quotas.ts';
import { consoleSessions } from './console-sessions.ts';
import { featureLevel } from './feature-level.ts';
import { freezes } from './freezes.ts';
import { groupConfigs } from './group-configs.ts';
import { groups } from './groups.ts';
import { missedDeletions } from './missed-deletions.ts';
import { nodeSettings } from './node-settings.ts';
import { offsetTombstones } from './offset-tombstones.ts';
import { operation } from './operation.ts';
import { producerIds } from './producer-ids.ts';
import { remoteLogs } from './remote-logs.ts';
import { removedBrokers } from './removed-brokers.ts';
import { rewinds } from './rewinds.ts';
import { roles } from './roles.ts';
import { scramCredentials } from './scram-credentials.ts';
import { sessionEnds } from './session-ends.ts';
import { topicOrigins } from './topic-origins.ts';
import { topics } from './topics.ts';
import { transactions } from './transactions.ts';

/** The core's parts of the cluster metadata, in the order in which they are written to a snapshot. */
export const CORE_SECTIONS = [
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
  producerIds,
  groups,
  missedDeletions,
  transactions,
  acls,
  roles,
  scramCredentials,
  sessionEnds,
  consoleSessions,
  groupConfigs,
  freezes,
  rewinds,
  operation,
] as const;

/**
 * A feature merges the types of its sections into this interface, so that images and records include them.
 * @public
 */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be extended from another file.
export interface FeatureSections {}

export type AnySection = (typeof CORE_SECTIONS)[number] | FeatureSections[keyof FeatureSections];
type RecordOfEach<S> = S extends { readonly records: infer R extends RecordDeclarations }
  ? RecordIn<R>
  : never;
type Intersection<T> = (T extends unknown ? (each: T) => void : never) extends (all: infer All) => void
  ? All
  : never;

/** The union of all record types in the metadata log. */
export type SectionRecord = RecordOfEach<AnySection>;
/** The complete cluster metadata: the combined state of the brokers, topics, groups and all other sections. */
export type MetadataState = Readonly<Intersection<AnySection['empty']>>;
