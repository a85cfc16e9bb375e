/** The patterns with which a mirror selects topics and groups. */

export const SCHEMAS_TOPIC = '_schemas';
/** The topics in which the HTTP API keeps its idempotency keys and the positions of its event streams. */
export const HTTP_STATE_TOPICS: readonly string[] = ['__idempotency_keys', '__event_cursors'];

export interface Patterns {
  readonly include: readonly string[];
  readonly exclude: readonly string[];
}

/** True if `name` matches a pattern in which `*` stands for any text. */
export function matches(pattern: string, name: string): boolean {
  const [head = '', ...parts] = pattern.split('*');
  const tail = parts.pop();
  if (tail === undefined) return name === pattern;
  let at = head.length;
  for (const part of parts) {
    at = name.indexOf(part, at);
    if (at < 0) return false;
    at += part.length;
  }
  return name.startsWith(head) && name.endsWith(tail) && at + tail.length <= name.length;
}

export const isSelected = ({ include, exclude }: Patterns, name: string): boolean =>
  include.some((pattern) => matches(pattern, name)) && !exclude.some((pattern) => matches(pattern, name));

/** Schemas come with any selection. A name that starts with two underscores requires a pattern that does too. */
export function isSelectedTopic({ include, exclude }: Patterns, name: string): boolean {
  const usable = include.filter((pattern) => !name.startsWith('__') || pattern.startsWith('__'));
  return isSelected({ include: [SCHEMAS_TOPIC, ...usable], exclude }, name);
}
