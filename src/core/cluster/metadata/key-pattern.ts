/**
 * Parses the key pattern of an ACL, such as `{sub}` or `org/{org}/*`. A name in braces stands for a claim of the
 * caller's token, and a final `*` makes the pattern a prefix.
 */

export interface KeyPattern {
  readonly text: string;
  /** The text before the first claim. */
  readonly start: string;
  /** Each claim, with the text that follows it. */
  readonly claims: readonly { readonly name: string; readonly after: string }[];
  readonly isPrefix: boolean;
}

/** The claim of Supabase's tokens that holds whatever its user has stored there. */
export const EDITABLE_CLAIM = 'user_metadata';

const PATTERN_LENGTH_MAX = 255;
/** Matches padding, an empty step of a path, and the syntax of JSONPath. */
const NOT_A_PATH = /^[\s.]|[\s.]$|\.\.|[[\]*]|^\$\./;
const STARTS_WITH_PUNCTUATION = /^[ -/:-@[-`|~]/;

export function parseKeyPattern(text: string): KeyPattern {
  const isPrefix = text.endsWith('*');
  const [start = '', ...parts] = (isPrefix ? text.slice(0, -1) : text).split(/\{([^{}]+)\}/);
  const claims = parts.flatMap((name, index) =>
    index % 2 === 0 ? [{ name, after: parts[index + 1] ?? '' }] : [],
  );
  return { text, start, claims, isPrefix };
}

/** Returns the fixed text that follows a pattern's first `count` claims. */
export const literalOf = ({ start, claims }: KeyPattern, count: number): string =>
  count === 0 ? start : (claims[count - 1]?.after ?? '');

/** Returns the number of claims up to which two patterns are identical. */
export function sharedClaimCount(left: KeyPattern, right: KeyPattern): number {
  const differing = left.claims.findIndex(
    ({ name }, at) => name !== right.claims[at]?.name || literalOf(left, at) !== literalOf(right, at),
  );
  return differing < 0 ? left.claims.length : differing;
}

/**
 * Returns the names of two different claims that the patterns have at the same place. With `{sub}/*` and
 * `{groups}/*`, the members of a group named `alice` would get the keys of the user `alice`.
 */
export function clashOf(left: KeyPattern, right: KeyPattern): readonly [string, string] | undefined {
  const shared = sharedClaimCount(left, right);
  const [ofLeft, ofRight] = [left.claims[shared], right.claims[shared]];
  return ofLeft && ofRight && literalOf(left, shared) === literalOf(right, shared)
    ? [ofLeft.name, ofRight.name]
    : undefined;
}

/** Returns an error message if the pattern names a claim that no token has, or whose value cannot be trusted. */
export const claimsProblem = (text: string): string | undefined =>
  parseKeyPattern(text)
    .claims.map(({ name }) => claimNameProblem(name))
    .find(Boolean);

function claimNameProblem(name: string): string | undefined {
  if (name.startsWith(`${EDITABLE_CLAIM}.`))
    return `users can edit their own ${EDITABLE_CLAIM}, so {${name}} would let them choose their keys; use app_metadata`;
  return NOT_A_PATH.test(name)
    ? `{${name}} is not the name of a claim; write a list as {groups} and a nested claim as {o.id}`
    : undefined;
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
