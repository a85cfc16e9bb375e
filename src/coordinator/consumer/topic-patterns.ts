/**
 * Subscriptions by pattern (KIP-848): which topics match. Patterns come from outside, so they are in the
 * syntax of RE2, and their cost is bounded. As in Kafka, a pattern has to match the whole name.
 */

import { OFFSETS_TOPIC_NAME } from '../../metadata/offsets-topic.ts';
import { compilePattern, PatternError, REGEX_SIZE_MAX } from '../../platform/text/patterns.ts';
import { KafkaError } from '../../protocol/errors.ts';

/** The names of all topics. It is another object as soon as a topic was created or deleted. */
export interface TopicNames {
  readonly size: number;
  has(name: string): boolean;
  keys(): Iterable<string>;
}

/** Returns whether a member may know of a topic. */
export type MayKnow = (
  member: { readonly principal?: string | null; readonly clientHost: string },
  topic: string,
) => boolean;

interface Resolved {
  /** The topics among which `matches` were looked for. */
  readonly topics: TopicNames;
  readonly matches: readonly string[];
  /** The reason why the pattern is rejected. It then matches nothing. */
  readonly problem?: string;
}

/** The memory for patterns and their matches. Beyond it, the oldest ones are dropped, and matched again when needed. */
const CACHE_BYTES_MAX = 32 * 2 ** 20;

const NO_TOPICS: TopicNames = new Set<string>();

/**
 * The form in which our client sends a RegExp. Like a `Pattern` of Java's consumer (`exclude.internal.topics`), it does
 * not match internal topics. Every other pattern does, as in Kafka.
 */
const FROM_REGEXP = /^(\(\?i\))?\.\*\(\?:.*\)\.\*$/s;

export class TopicPatterns {
  readonly #sizeMax: number;
  readonly #resolved = new Map<string, Resolved>();
  #bytes = 0;
  #change = { from: NO_TOPICS, to: NO_TOPICS, created: [] as readonly string[] };

  constructor(sizeMax = REGEX_SIZE_MAX) {
    this.#sizeMax = sizeMax;
  }

  /**
   * Rejects a pattern that `matches` could not resolve. A stored pattern may be such a one too, under a lower limit or
   * among more topics than when it was accepted. @throws KafkaError INVALID_REGULAR_EXPRESSION
   */
  check(pattern: string): void {
    const problem = this.problemOf(pattern);
    if (problem !== undefined) throw new KafkaError('INVALID_REGULAR_EXPRESSION', problem);
  }

  problemOf(pattern: string): string | undefined {
    return this.#resolved.get(pattern)?.problem;
  }

  /** Returns the names of the topics that match. Only topics created since the last call are compared. */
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
    // A compiled pattern can take megabytes, so only its matches are kept.
    try {
      const isMatch = compilePattern(pattern, { match: 'whole', sizeMax: this.#sizeMax });
      return { topics, matches: [...kept, ...added.filter(isMatch)] };
    } catch (error) {
      if (!(error instanceof PatternError)) throw error;
      return { topics: NO_TOPICS, matches: [], problem: error.message };
    }
  }

  /** All patterns ask for the same change in turn, so the last one is remembered. */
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

/** An estimate. The names belong to the image; a kilobyte stands for the entry and its version of the topics. */
const bytesOf = (pattern: string, { matches, problem = '' }: Resolved): number =>
  1024 + 2 * (pattern.length + problem.length) + 8 * matches.length;
