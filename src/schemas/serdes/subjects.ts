/** Confluent's three subject name strategies. */

/** The input of a subject name strategy. */
export interface SubjectNameInput {
  /** The topic that is being written or read. */
  readonly topic: string;
  /** The Avro full name, JSON Schema `title` or Protobuf `message` option. Empty if it is not known. */
  readonly record: string;
  /** True for the record key, false for the value. */
  readonly isKey: boolean;
}

/** Chooses the registry subject for the schema of a topic's keys or values. */
export type SubjectStrategy = (of: SubjectNameInput) => string;

/**
 * Names the subject after the topic, such as `orders-value` or `orders-key` (Confluent's TopicNameStrategy).
 * This is the default.
 */
export const byTopic: SubjectStrategy = ({ topic, isKey }) => `${topic}-${isKey ? 'key' : 'value'}`;
/**
 * Names the subject after the record type, such as `shop.Order`, in every topic (Confluent's
 * RecordNameStrategy).
 */
export const byRecord: SubjectStrategy = ({ record }) => named(record);
/**
 * Names the subject after the topic and the record type, such as `orders-shop.Order` (Confluent's
 * TopicRecordNameStrategy).
 */
export const byTopicAndRecord: SubjectStrategy = ({ topic, record }) => `${topic}-${named(record)}`;

function named(record: string): string {
  if (record !== '') return record;
  throw new TypeError(
    'this subject needs the name of a record: the `schema` of Avro, the `title` of JSON Schema, or `message`',
  );
}

/**
 * Returns a function that maps a topic to the subject to send when looking up a schema id. The registry uses
 * that subject to choose the schema context. The subject is empty if the naming strategy needs a record name
 * that the consumer does not know.
 */
export function subjectHints(
  strategy: SubjectStrategy,
  record: string,
  isKey: boolean,
): (topic: string) => string {
  let latest: { readonly topic: string; readonly subject: string } | undefined;
  return (topic) => {
    if (latest && latest.topic === topic) return latest.subject;
    try {
      latest = { topic, subject: strategy({ topic, record, isKey }) };
    } catch {
      latest = { topic, subject: '' };
    }
    return latest.subject;
  };
}
