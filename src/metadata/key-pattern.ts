/**
 * Parses the key pattern of an ACL, such as `{sub}` or `org/{org}/*`. A name in braces stands for a claim of the
 * caller's token, and a final `*` makes the pattern a prefix.
 */

export interface KeyPattern {
  /** The text before the first claim. */
  readonly start: string;
  /** Each claim, with the text that follows it. */
  readonly claims: readonly { readonly name: string; readonly after: string }[];
  readonly isPrefix: boolean;
}

const PATTERN_LENGTH_MAX = 255;
const STARTS_WITH_PUNCTUATION = /^[ -/:-@[-`|~]/;

export function parseKeyPattern(text: string): KeyPattern {
  const isPrefix = text.endsWith('*');
  const [start = '', ...parts] = (isPrefix ? text.slice(0, -1) : text).split(/\{([^{}]+)\}/);
  const claims = parts.flatMap((name, index) =>
    index % 2 === 0 ? [{ name, after: parts[index + 1] ?? '' }] : [],
  );
  return { start, claims, isPrefix };
}

/** Returns an error message if the pattern is invalid. */
export function keyPatternProblem(text: string): string | undefined {
  if (text.length > PATTERN_LENGTH_MAX)
    return `a key pattern can have at most ${PATTERN_LENGTH_MAX} characters`;
  if (text === '*') return 'omit the key pattern to allow all keys';
  const { start, claims, isPrefix } = parseKeyPattern(text);
  if ([start, ...claims.map(({ after }) => after)].some((literal) => /[{}*]/.test(literal)))
    return 'in a key pattern, braces must enclose the name of a claim, and * is allowed only at the end';
  const unbounded = claims.find(({ after }, index) => {
    const endsKey = after === '' && index === claims.length - 1 && !isPrefix;
    return !endsKey && !STARTS_WITH_PUNCTUATION.test(after);
  });
  return (
    unbounded &&
    `{${unbounded.name}} must end the key pattern or be followed by a separator, as in {sub}/*; otherwise user-1 would match user-12`
  );
}
