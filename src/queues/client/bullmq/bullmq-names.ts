/** Maps the names of BullMQ's queues, which can have any character, to ours and back. No two get the same name. */

import { fromBase64, toBase64 } from '../../../core/protocol/access/scram.ts';
import { checkQueueName } from '../names.ts';

export const DEFAULT_PREFIX = 'bull';
/** What a topic's name cannot contain, what would read as an escape, and what would name another queue's topic. */
const ESCAPED =
  /[^\w.-]|-(?=-[0-9A-F]{2})|(?<=^dlq)\.|\.(?=(?:high|low|delayed|replies|removed|status)$)|^_(?=_)|^-(?=-x)|^\.(?=\.?$)/gu;

/** Starts a name that is in base64url, because its escapes would be too long. */
const DENSE = '--x';
const NAME_CHARS_MAX = 200;

const escaped = (character: string): string =>
  Array.from(new TextEncoder().encode(character), (byte) => `--${byte.toString(16).padStart(2, '0')}`)
    .join('')
    .toUpperCase();

/**
 * Returns the Odradek queue that holds the jobs of a BullMQ queue. With the default prefix, a name of letters, digits,
 * dots, underscores and hyphens stays as it is. Any other byte becomes `--` and two hexadecimal digits.
 *
 * @throws ClientError `INVALID_CONFIG` if the name needs more than 200 characters, even in base64url
 */
export function queueNameOf(name: string, prefix: string = DEFAULT_PREFIX): string {
  const full = prefix === DEFAULT_PREFIX ? name : `${prefix}:${name}`;
  const plain = full.replace(ESCAPED, escaped);
  const dense = () =>
    toBase64(new TextEncoder().encode(full)).replace(
      /[+/=]/g,
      (sign) => ({ '+': '-', '/': '_' })[sign] ?? '',
    );
  const queue = plain.length <= NAME_CHARS_MAX ? plain : DENSE + dense();
  checkQueueName(queue);
  return queue;
}

/** Returns BullMQ's `prefix:name` of one of our queues. */
export function qualifiedNameOf(queue: string): string {
  const name = queue.startsWith(DENSE)
    ? new TextDecoder('utf-8', { ignoreBOM: true }).decode(
        fromBase64(queue.slice(DENSE.length).replaceAll('-', '+').replaceAll('_', '/')),
      )
    : queue.replace(/(?:--[0-9A-F]{2})+/g, (run) => decodeURIComponent(run.replaceAll('--', '%')));
  return name.includes(':') ? name : `${DEFAULT_PREFIX}:${name}`;
}

/** Returns our queue for BullMQ's `prefix:name`. Only the prefix can contain a colon. */
export function queueOf(qualifiedName: string): string {
  const at = qualifiedName.lastIndexOf(':');
  return queueNameOf(qualifiedName.slice(at + 1), at < 0 ? DEFAULT_PREFIX : qualifiedName.slice(0, at));
}

/**
 * Returns the queue that a person means by our name, by BullMQ's name such as `{mail}`, or by `prefix:name`. A text
 * that could be a topic or the wildcard of an ACL stays as it is.
 */
export const parseQueueName = (text: string): string => (/^[\w.*-]*$/.test(text) ? text : queueOf(text));

/** Returns the name to show for any queue: BullMQ's, if it is a mapped one. `parseQueueName` is its inverse. */
export function displayQueueName(queue: string): string {
  if (!queue.includes('--')) return queue;
  try {
    const qualified = qualifiedNameOf(queue);
    const names = [qualified.slice(qualified.lastIndexOf(':') + 1), qualified];
    // A command would read a leading hyphen as an option, and invisible characters could imitate another name.
    return names.find((name) => !/^[-\s]|\s$|\p{C}/u.test(name) && parseQueueName(name) === queue) ?? queue;
  } catch {
    // One of our own names only looks like an escape.
    return queue;
  }
}
