/** The patterns with which a mirror selects topics and groups. */

import { SCHEMAS_TOPIC } from '../../protocol/topics/internal-topics.ts';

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

export const selectsAll = ({ include, exclude }: Patterns): boolean =>
  include.includes('*') && exclude.length === 0;

/** Schemas come with any selection. A name that starts with two underscores requires a pattern that does too. */
export function isSelectedTopic({ include, exclude }: Patterns, name: string): boolean {
  const usable = include.filter((pattern) => !name.startsWith('__') || pattern.startsWith('__'));
  return isSelected({ include: [SCHEMAS_TOPIC, ...usable], exclude }, name);
}
