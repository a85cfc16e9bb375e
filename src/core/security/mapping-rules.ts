/** Maps certificate subjects to usernames, like Kafka's `ssl.principal.mapping.rules`. */

interface Rule {
  readonly pattern: RegExp;
  readonly replacement: string;
  readonly letters: string;
}

const DEFAULT: Rule = { pattern: /^.*$/s, replacement: '$&', letters: '' };
const RULE = /\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|$)/y;

/**
 * Parses rules such as `RULE:^CN=([^,]*),.*$/$1/L, DEFAULT`. The first rule that matches the whole subject
 * produces the username, optionally in lower (L) or upper (U) case.
 * @throws SyntaxError
 */
export function mappingOf(rules: string): (subject: string) => string | undefined {
  const parsed: Rule[] = [];
  RULE.lastIndex = 0;
  while (RULE.lastIndex < rules.length) {
    const at = RULE.lastIndex;
    const match = RULE.exec(rules);
    if (!match) throw new SyntaxError(`invalid mapping rule: ${rules.slice(at)}`);
    const [, isDefault, pattern = '', replacement = '', letters = ''] = match;
    parsed.push(isDefault ? DEFAULT : { pattern: new RegExp(`^(?:${pattern})$`), replacement, letters });
  }
  return (subject) => {
    const rule = parsed.find(({ pattern }) => pattern.test(subject));
    const name = rule && subject.replace(rule.pattern, rule.replacement);
    if (rule?.letters === 'L') return name?.toLowerCase();
    return rule?.letters === 'U' ? name?.toUpperCase() : name;
  };
}
