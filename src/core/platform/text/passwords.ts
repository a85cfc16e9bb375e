/** Keeps passwords out of the errors that quote a config, a URL or a command line. */

/** The placeholder shown instead of a secret. */
export const HIDDEN = '(hidden)';

/**
 * A password that is not percent-encoded can have any character, so this extends to the last `@` of the word. If the
 * colon can start a port, it crosses one space at most. Digits are a port before the next voter, and before a path of
 * the registry or the HTTP API. The bounds keep the search linear. Bundlers drop it only while it is one literal.
 */
const URL_PASSWORD =
  /([a-z]:\/\/?[^\s:/[]{0,200}:)(?!password@|(?<=wss?:\/\/[^:]{0,200}:)\d+,\d+@|\d+\/(?:subjects|contexts|compatibility|config|mode|v1)\/)(?:\S{0,500}@|(?:\d+ [^\s:@]{1,200}|(?!\d+\b|port\b|\*)[^\n@]{1,200})@(?:\S{0,500}@)?)/gi;
/** As in a query, a libpq string or a Kafka properties file. */
const ASSIGNED_PASSWORD =
  /((?:password|secret|token|api_?key|access_?key)s?=)(?!\.\.\.|\(hidden\))(?:\\?"[^"\n]*"|'[^'\n]*'|[^\s&]+)/gi;

/** Hides the passwords that a message has in URLs and assignments. */
export const withoutPasswords = (message: string): string =>
  message.replace(URL_PASSWORD, `$1${HIDDEN}@`).replace(ASSIGNED_PASSWORD, `$1${HIDDEN}`);

/** True for input that an error must not quote. After a mistake, nobody can tell where a password in it ends. */
export const mayHoldPassword = (input: string): boolean =>
  /passw|secret|token|jaas|(api|access)_?key/i.test(input) ||
  (input.includes(':/') && input.includes('@', input.indexOf(':/')));

/** Returns an unknown key without the value that a missing space or a wrong separator has joined to it. */
export const keyWithoutValue = (key: string): string => key.replace(/([\s:=]).+/s, `$1${HIDDEN}`);

/** Parses one URL of a list. It rejects a password with a slash, whose end would become the path, which errors quote. */
export function parseUrl(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  return url && /[^/]@/.test(url.pathname) && /\/.*:.*@/.test(text) ? undefined : url;
}

/** Quotes an invalid URL, unless its list has credentials: a comma in a password splits it. */
export const quotedUrl = (text: string, list: string): string =>
  list.includes('@') ? 'the URL with credentials (percent-encode them)' : JSON.stringify(text);
