/** Which subject the schema of a topic's values or keys belongs to: Confluent's three strategies. */

interface Named {
  readonly topic: string;
  /** The name of the record that the schema describes. */
  readonly record: string;
  readonly isKey: boolean;
}

export type SubjectStrategy = (of: Named) => string;

/** `orders-value`: a topic has one kind of values. */
export const byTopic: SubjectStrategy = ({ topic, isKey }) => `${topic}-${isKey ? 'key' : 'value'}`;
/** `shop.Order`: the same for all topics. */
export const byRecord: SubjectStrategy = ({ record }) => named(record);
/** `orders-shop.Order`: several kinds in one topic. */
export const byTopicAndRecord: SubjectStrategy = ({ topic, record }) => `${topic}-${named(record)}`;

function named(record: string): string {
  if (record !== '') return record;
  throw new TypeError(
    'this subject needs the name of a record: the `schema` of Avro, the `title` of JSON Schema, or `message`',
  );
}

/**
 * Returns the subject with which a reader looks up the ids of a topic's records. It selects the context. It is empty
 * where the strategy needs a record's name that the reader does not know.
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
