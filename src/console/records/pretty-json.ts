/** Matches a JSON token: a string, a punctuation character or a literal. */
const TOKEN = /"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s"[\]{},:]+/g;

/** Indents JSON without parsing its values, so that long numbers keep their precision. */
export function prettyJson(text: string): string {
  const parts: string[] = [];
  let depth = 0;
  const line = () => `\n${'  '.repeat(depth)}`;
  const tokens = text.match(TOKEN) ?? [];
  for (const [at, token] of tokens.entries()) {
    const next = tokens[at + 1];
    if (token === '{' || token === '[') {
      const isEmpty = next === '}' || next === ']';
      if (!isEmpty) depth += 1;
      parts.push(token, isEmpty ? '' : line());
    } else if (token === '}' || token === ']') {
      const previous = tokens[at - 1];
      const isEmpty = previous === '{' || previous === '[';
      if (!isEmpty) depth -= 1;
      parts.push(isEmpty ? '' : line(), token);
    } else if (token === ',') parts.push(token, line());
    else parts.push(token === ':' ? ': ' : token);
  }
  return parts.join('');
}
