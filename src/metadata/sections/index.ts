import type { RecordDeclarations, RecordIn } from '../section.ts';
import { acls } from './acls.ts';
import { brokerConfigs } from './broker-configs.ts';
import { brokers } from './brokers.ts';
import { clientQuotas } from './client-quotas.ts';
import { featureLevel } from './feature-level.ts';
import { groups } from './groups.ts';
import { producerIds } from './producer-ids.ts';
import { scramCredentials } from './scram-credentials.ts';
import { topics } from './topics.ts';
import { transactions } from './transactions.ts';

/** All metadata sections, in snapshot order. */
export const SECTIONS = [
  featureLevel,
  brokers,
  brokerConfigs,
  clientQuotas,
  topics,
  producerIds,
  groups,
  transactions,
  acls,
  scramCredentials,
] as const;

type AnySection = (typeof SECTIONS)[number];
type RecordOfEach<S> = S extends { readonly records: infer R extends RecordDeclarations }
  ? RecordIn<R>
  : never;
type Intersection<T> = (T extends unknown ? (each: T) => void : never) extends (all: infer All) => void
  ? All
  : never;

/** Any record of any section. */
export type SectionRecord = RecordOfEach<AnySection>;
/** The state of all sections together. */
export type MetadataState = Readonly<Intersection<AnySection['empty']>>;
