/**
 * Topic names follow Kafka's rules on length and characters. Odradek does not use the names as file names or
 * object keys, but it enforces the rules because other tools do use them that way.
 */

const TOPIC_NAME_CHARS_MAX = 249;
const LEGAL_CHARS = /^[a-zA-Z0-9._-]+$/;
/** The names of Kafka's internal topics, which are reserved. */
const RESERVED: ReadonlySet<string> = new Set(['__consumer_offsets', '__transaction_state']);

/** Returns an error message if the topic name is invalid. */
export function topicNameProblem(name: string): string | undefined {
  if (name === '') return 'the topic name is empty';
  if (name === '.' || name === '..') return `the topic name cannot be "${name}"`;
  if (name.length > TOPIC_NAME_CHARS_MAX)
    return `the topic name has ${name.length} characters; at most ${TOPIC_NAME_CHARS_MAX} are allowed`;
  if (!LEGAL_CHARS.test(name))
    return `the topic name ${JSON.stringify(name)} has characters other than a-z, A-Z, 0-9, '.', '_' and '-'`;
  if (RESERVED.has(name)) return `the topic name ${name} is reserved for the cluster`;
  return undefined;
}
