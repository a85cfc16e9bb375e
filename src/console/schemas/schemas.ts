import type { KafkaError } from '../../client/index.ts';
import { SchemaRegistry, type SchemaVersion } from '../../schema/registry-client.ts';
import { Feed } from '../feed.ts';
import { admin, registry } from '../session.ts';

export const schemas = async () => new SchemaRegistry(await registry());

export const LANGUAGES = { AVRO: 'Avro', JSON: 'JSON Schema', PROTOBUF: 'Protobuf' } as const;

/** Says which topics have a schema. Asking for one subject would log a failed request for every topic without one. */
export const subjectNames = new Feed(
  async (): Promise<ReadonlySet<string>> => new Set(await (await schemas()).subjects()),
  30_000,
);

const TOPIC = '_schemas';

/** The topic of the schemas. Whoever may write to it may register them. */
export const schemasTopic = new Feed(async () => {
  try {
    const [topic] = await admin().describeTopics([TOPIC], { includeAuthorizedOperations: true });
    return topic;
  } catch (error) {
    // The first schema creates it. Users without a right to it get another error.
    if ((error as KafkaError).code === 'UNKNOWN_TOPIC_OR_PARTITION') return {};
    throw error;
  }
}, 10_000);

/** So many subjects are looked at more closely. */
const DETAILED_MAX = 200;

export interface SubjectRow {
  readonly subject: string;
  /** Undefined for subjects beyond those that are looked at. */
  readonly latest: SchemaVersion | undefined;
}

export const subjects = new Feed(async (): Promise<SubjectRow[]> => {
  const registry = await schemas();
  const names = await registry.subjects();
  const detailed = names.slice(0, DETAILED_MAX);
  // Somebody may have deleted one a moment ago.
  const latest = await Promise.all(detailed.map((name) => registry.version(name).catch(() => undefined)));
  return names.map((subject, at) => ({ subject, latest: latest[at] }));
}, 10_000);
