/**
 * Evaluates untrusted regular expressions. RE2 never backtracks, but that alone does not bound the cost:
 * `a{1000}` compiles to 1,000 instructions, and matching can take one step per instruction and character. The
 * expanded size is therefore checked before compiling, and matching has a budget.
 */

import { RE2JSException, RE2Set } from 're2js';
import { registerTwin } from '../process/twin-classes.ts';

/** The default of `limits.regexSizeMax`. */
export const REGEX_SIZE_MAX = 10_000;

/** The memory that RE2's DFA may use per unit of `limits.regexSizeMax`: 10 MB in total at the default limit. */
const AUTOMATON_BYTES_PER_UNIT = 1024;
/**
 * Each run of this many characters in a character class adds 1 to the estimated pattern size. A class
 * compiles to one instruction, but a long class costs as much as several.
 */
const RANGES_PER_UNIT = 24;
/** The estimated size of a Unicode class such as `\pL`, which expands to about 700 character ranges. */
const UNICODE_CLASS_SIZE = 32;
/**
 * The estimated size of a non-ASCII range in a case-insensitive pattern. The compiler visits every character
 * of such a range, up to 125,000 of them.
 */
const FOLDED_RANGE_SIZE = 2000;

/** A regular expression is invalid, or too expensive to compile or to match. */
export class PatternError extends Error {
  override readonly name = 'PatternError';
  readonly reason: 'syntax' | 'cost';

  constructor(reason: 'syntax' | 'cost', message: string, options?: ErrorOptions) {
    super(message, options);
    this.reason = reason;
  }
}
registerTwin('PatternError', PatternError);

export interface PatternOptions {
  /** Whether the pattern must match the whole text, or any part of it. */
  readonly match: 'whole' | 'part';
  readonly sizeMax?: number | undefined;
}

/**
 * Compiles a regular expression into a matching function. All calls of that function share one budget for
 * building RE2's automaton, and throw a `PatternError` once it is spent, so do not cache the function for
 * later use. Apart from building the automaton, matching takes one step per character.
 * @throws PatternError
 */
export function compilePattern(
  pattern: string,
  { match, sizeMax = REGEX_SIZE_MAX }: PatternOptions,
): (text: string) => boolean {
  const tooExpensive = (problem: string) =>
    new PatternError(
      'cost',
      `the regular expression ${problem} (limits.regexSizeMax is ${sizeMax}); use fewer or smaller repetitions`,
    );
  if (pattern.length > sizeMax || expandedSize(pattern) > sizeMax)
    throw tooExpensive('is too large once its repetitions are expanded');
  // Use `RE2Set` even for one pattern, because only that class can limit the memory of the automaton (DFA)
  // that RE2 builds during matching.
  const anchor = match === 'whole' ? RE2Set.ANCHOR_BOTH : RE2Set.UNANCHORED;
  const set = new RE2Set(anchor, 0, sizeMax * AUTOMATON_BYTES_PER_UNIT);
  try {
    set.add(pattern);
    set.compile();
  } catch (cause) {
    if (!(cause instanceof RE2JSException)) throw cause;
    throw new PatternError('syntax', `not a pattern in the syntax of RE2: ${cause.message.slice(0, 200)}`, {
      cause,
    });
  }
  // RE2 normally clears its cache of DFA states when it is full, and continues. Throw instead, to limit the
  // work of matching. The cache size serves as the limit because it is the only deterministic measure of that
  // work.
  if (set.dfa)
    set.dfa.clearCache = () => {
      throw tooExpensive('takes too much work to match');
    };
  return (text) => set.match(text).length > 0;
}

/**
 * Matches one token of RE2 syntax. The alternatives have distinct prefixes, so this expression does not
 * backtrack.
 */
const TOKEN =
  /\\Q(?<quoted>.*?)(?:\\E|$)|(?<set>\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]\\])*\]?)|\\[pPx]\{[^}]*\}?|\\[pP]?.|\{(?<min>\d+)(?:,(?<max>\d*))?\}|(?<flags>\(\?[a-zA-Z-]*\))|./gs;

/** Estimates the number of RE2 instructions that a pattern compiles to. Invalid patterns are accepted. */
export function expandedSize(pattern: string): number {
  const mayIgnoreCase = /\(\?[a-zU-]*i/.test(pattern);
  /** A stack with the estimated instruction count so far of each group that is still open. */
  const outer: number[] = [];
  let size = 0;
  /** The estimated instruction count of the previous element, which a following `{n,m}` would multiply. */
  let last = 0;
  for (const { 0: token, groups: { quoted, set, min, max, flags } = {} } of pattern.matchAll(TOKEN)) {
    if (flags !== undefined || quoted === '') continue;
    if (token === '(') {
      outer.push(size);
      [size, last] = [0, 0];
    } else if (token === ')') {
      last = size + 2;
      size = (outer.pop() ?? 0) + last;
    } else if (min !== undefined || '*+?'.includes(token)) {
      // RE2 expands `x{2,5}` to five copies of `x`. Each of the three optional copies needs one more
      // instruction, which allows it to be skipped.
      const copies = Math.max(1, Number(min ?? 1), Number(max || 0));
      const repeated = last * copies + (copies - Math.min(copies, Number(min ?? 0))) + 1;
      if (!Number.isFinite(repeated)) return Number.POSITIVE_INFINITY;
      size += repeated - last;
      last = repeated;
    } else {
      last =
        1 + count(token, /\\p/gi) * UNICODE_CLASS_SIZE + Math.floor((set?.length ?? 0) / RANGES_PER_UNIT);
      size += last + (quoted?.length ?? 0);
      if (set !== undefined && mayIgnoreCase) size += count(set, /-(?:\\x\{|[^ -~])/g) * FOLDED_RANGE_SIZE;
    }
  }
  return outer.reduce((sum, each) => sum + each, size);
}

const count = (text: string, what: RegExp): number => text.match(what)?.length ?? 0;
