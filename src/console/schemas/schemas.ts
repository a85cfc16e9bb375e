import type { KafkaError } from '../../client/index.ts';
import { SchemaRegistry, type SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import { Feed } from '../feed.ts';
import { admin, registry } from '../session.ts';

export const schemas = async () => new SchemaRegistry(await registry());

export const LANGUAGES = { AVRO: 'Avro', JSON: 'JSON Schema', PROTOBUF: 'Protobuf' } as const;

/**
 * Polls all subject names, to determine which topics have a schema. Requesting each topic's subject instead
 * would log a failed HTTP request in the browser for every topic without a schema.
 */
export const subjectNames = new Feed(
  async (): Promise<ReadonlySet<string>> => new Set(await (await schemas()).subjects()),
  30_000,
);

const TOPIC = '_schemas';

/**
 * Polls the user's permissions on the `_schemas` topic. Registering a schema requires write permission on
 * that topic.
 */
export const schemasTopic = new Feed(async () => {
  try {
    const [topic] = await admin().describeTopics([TOPIC], { includeAuthorizedOperations: true });
    return topic;
  } catch (error) {
    // The `_schemas` topic does not exist until the first schema is registered, so treat a missing topic as
    // having no restrictions. A user without access would have received an authorization error instead.
    if ((error as KafkaError).code === 'UNKNOWN_TOPIC_OR_PARTITION') return {};
    throw error;
  }
}, 10_000);

/** The maximum number of subjects whose latest version is loaded. */
const DETAILED_MAX = 200;

export interface SubjectRow {
  readonly subject: string;
  /** The subject's latest schema version. It is loaded only for the first `DETAILED_MAX` subjects. */
  readonly latest: SchemaVersion | undefined;
}

export const subjects = new Feed(async (): Promise<SubjectRow[]> => {
  const registry = await schemas();
  const names = await registry.subjects();
  const detailed = names.slice(0, DETAILED_MAX);
  // Ignore failures, because a subject may have just been deleted.
  const latest = await Promise.all(detailed.map((name) => registry.version(name).catch(() => undefined)));
  return names.map((subject, at) => ({ subject, latest: latest[at] }));
}, 10_000);
