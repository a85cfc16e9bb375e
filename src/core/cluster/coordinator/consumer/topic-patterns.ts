/**
 * Resolves regex subscriptions (KIP-848) to topics. Patterns are untrusted input, so they use RE2 syntax and
 * their cost is bounded. As in Kafka, a pattern must match the whole name.
 */

import { compilePattern, PatternError, REGEX_SIZE_MAX } from '../../../platform/text/patterns.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { OFFSETS_TOPIC_NAME } from '../../metadata/offsets-topic.ts';

/** An immutable set of all topic names. Creating or deleting a topic produces a new object. */
export interface TopicNames {
  readonly size: number;
  has(name: string): boolean;
  keys(): Iterable<string>;
}

/** Returns whether a member is authorized to describe a topic. */
export type CanDescribe = (
  member: { readonly principal?: string | null; readonly clientHost: string },
  topic: string,
) => boolean;

interface Resolved {
  /** The set of topics from which `matches` was computed. */
  readonly topics: TopicNames;
  readonly matches: readonly string[];
  /** The error message if the pattern was rejected. A rejected pattern matches no topics. */
  readonly problem?: string;
}

/** The size limit of the cache of patterns and their matches. The oldest entries are evicted first. */
const CACHE_BYTES_MAX = 32 * 2 ** 20;

const NO_TOPICS: TopicNames = new Set<string>();

/**
 * Recognizes the form `.*(?:...).*`, in which Odradek's client sends a RegExp subscription. Such a
 * subscription never matches internal topics, like a `Pattern` subscription in the Java consumer
 * (`exclude.internal.topics`). All other patterns can match them, as in Kafka.
 */
const FROM_REGEXP = /^(\(\?i\))?\.\*\(\?:.*\)\.\*$/s;
/** An empty group, which changes the form of a pattern but not what it matches. */
const ESCAPE = '(?:)';

function resemblesRegExp(pattern: string): boolean {
  let start = 0;
  while (pattern.startsWith(ESCAPE, start)) start += ESCAPE.length;
  return FROM_REGEXP.test(pattern.slice(start));
}

/**
 * Returns the form in which a Kafka client's pattern is stored. A stored member does not record its kind of
 * client, so a pattern that could be mistaken for a RegExp subscription gets a prefix.
 */
export const escapePattern = (pattern: string): string =>
  resemblesRegExp(pattern) ? ESCAPE + pattern : pattern;

/** Returns a stored pattern as its member sent it. */
export const unescapePattern = (stored: string): string =>
  stored.startsWith(ESCAPE) && resemblesRegExp(stored) ? stored.slice(ESCAPE.length) : stored;

export class TopicPatterns {
  readonly #sizeMax: number;
  readonly #resolved = new Map<string, Resolved>();
  #bytes = 0;
  #change = { from: NO_TOPICS, to: NO_TOPICS, created: [] as readonly string[] };

  constructor(sizeMax = REGEX_SIZE_MAX) {
    this.#sizeMax = sizeMax;
  }

  /**
   * Throws if an earlier call of `matches` found the pattern invalid or too expensive to evaluate. This can
   * also happen to a pattern that was once accepted, if `regexSizeMax` was lowered or the number of topics
   * has grown.
   * @throws KafkaError INVALID_REGULAR_EXPRESSION
   */
  check(pattern: string): void {
    const problem = this.problemOf(pattern);
    if (problem !== undefined) throw new KafkaError('INVALID_REGULAR_EXPRESSION', problem);
  }

  problemOf(pattern: string): string | undefined {
    return this.#resolved.get(pattern)?.problem;
  }

  /**
   * Returns the names of the topics that match `pattern`. Results are cached, so only topics created since
   * the last call are tested.
   */
  matches(pattern: string, topics: TopicNames): readonly string[] {
    const known = this.#resolved.get(pattern);
    if (known && (known.topics === topics || known.problem !== undefined)) return known.matches;
    const kept = known?.matches.filter((name) => topics.has(name) || name === OFFSETS_TOPIC_NAME) ?? [];
    const internal = known || FROM_REGEXP.test(pattern) ? [] : [OFFSETS_TOPIC_NAME];
    const added = [...internal, ...this.#created(known?.topics ?? NO_TOPICS, topics)];
    const resolved = this.#resolve(pattern, topics, kept, added);
    this.#keep(pattern, resolved);
    return resolved.matches;
  }

  #resolve(pattern: string, topics: TopicNames, kept: string[], added: string[]): Resolved {
    // Compile the pattern on each call and cache only the matching topic names, because a compiled pattern
    // can take megabytes of memory.
    try {
      const isMatch = compilePattern(pattern, { match: 'whole', sizeMax: this.#sizeMax });
      return { topics, matches: [...kept, ...added.filter(isMatch)] };
    } catch (error) {
      if (!(error instanceof PatternError)) throw error;
      return { topics: NO_TOPICS, matches: [], problem: error.message };
    }
  }

  /**
   * Returns the topic names that are in `to` but not in `from`. The last result is cached, because every
   * subscription pattern needs the same list after a topic is created.
   */
  #created(from: TopicNames, to: TopicNames): readonly string[] {
    if (this.#change.from !== from || this.#change.to !== to)
      this.#change = { from, to, created: [...to.keys()].filter((name) => !from.has(name)) };
    return this.#change.created;
  }

  #keep(pattern: string, resolved: Resolved): void {
    this.#drop(pattern);
    for (const oldest of this.#resolved.keys()) {
      if (this.#bytes + bytesOf(pattern, resolved) <= CACHE_BYTES_MAX) break;
      this.#drop(oldest);
    }
    this.#resolved.set(pattern, resolved);
    this.#bytes += bytesOf(pattern, resolved);
  }

  #drop(pattern: string): void {
    const known = this.#resolved.get(pattern);
    if (known) this.#bytes -= bytesOf(pattern, known);
    this.#resolved.delete(pattern);
  }
}

/**
 * Estimates the bytes used by a cached pattern: 1 KiB of overhead, 2 bytes per character, and an 8-byte
 * reference per matching topic. The topic names themselves belong to the metadata image and are not counted.
 */
const bytesOf = (pattern: string, { matches, problem = '' }: Resolved): number =>
  1024 + 2 * (pattern.length + problem.length) + 8 * matches.length;
