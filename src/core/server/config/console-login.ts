/** The config keys for logins to the console. */

import * as z from 'zod';
import { isLoopback } from '../../platform/text/address.ts';
import { CONSOLE_SESSION_LIFETIME_MS } from '../apis/auth/console-sessions.ts';
import { text, withoutBrackets } from './listener-config.ts';
import type { issuers } from './oauth-config.ts';

/** Stands for the ID token of a login in `logoutUrl`. */
export const ID_TOKEN_PLACEHOLDER = '{idToken}';

export const consoleLogin = z.strictObject({
  sessionLifetimeMs: z
    .int()
    .min(1000)
    .max(7 * 24 * 3_600_000)
    .default(CONSOLE_SESSION_LIFETIME_MS)
    .describe('The time after which a console session expires. Activity does not extend it.'),
  issuer: text
    .optional()
    .describe(
      'The name of the entry in `security.issuers` through which users log in with OpenID Connect. Its `expectedIssuer` must be the URL of the provider.',
    ),
  clientId: text.optional().describe('The client id of the console at the provider.'),
  clientSecret: z
    .string()
    .min(1)
    .max(1000)
    .optional()
    .meta({ writeOnly: true })
    .describe('The client secret, unless the console is a public client. Browsers never receive it.'),
  scopes: z
    .array(text)
    .max(100)
    .default(['profile', 'email'])
    .describe(
      "The scopes to request besides `openid` and the issuer's `requiredScope`. A URI that ends with that scope, such as Entra ID's `api://ID/SCOPE`, is requested in its place.",
    ),
  logoutUrl: z
    .url({ protocol: /^https?$/ })
    .optional()
    .describe(
      "The page that opens after a user of single sign-on logs out, such as the provider's logout page. `{idToken}` in it stands for the ID token of the login, which Okta requires as `id_token_hint`.",
    ),
});

interface Security {
  readonly console: z.output<typeof consoleLogin>;
  readonly issuers?: z.output<typeof issuers> | undefined;
}

/** Validates constraints that span several keys, and reports each violation with its path under `security`. */
export function checkConsoleLogin(
  security: Security,
  reject: (path: string[], message: string) => void,
): void {
  const { issuer: name, clientId, clientSecret, logoutUrl } = security.console;
  if (name === undefined) {
    if (clientId ?? clientSecret ?? logoutUrl) reject(['console', 'issuer'], 'required for single sign-on');
    return;
  }
  if (clientId === undefined) reject(['console', 'clientId'], 'required for single sign-on');
  const issuer = security.issuers?.[name];
  if (!issuer) reject(['console', 'issuer'], `security.issuers has no entry ${name}`);
  else if (issuer.endUsersOnly)
    reject(['console', 'issuer'], `${name} is limited to end users, who cannot use the console`);
  else if (!isPrivateUrl(issuer.expectedIssuer ?? ''))
    reject(['issuers', name, 'expectedIssuer'], 'must be the https URL of the provider for single sign-on');
  else if (logoutUrl?.includes(ID_TOKEN_PLACEHOLDER) && acceptsIdTokens(issuer, clientId))
    reject(
      ['console', 'logoutUrl'],
      `${ID_TOKEN_PLACEHOLDER} would put a token that ${name} accepts into the browser's history; give ${name} a requiredScope, or an expectedAudience without the clientId`,
    );
}

const acceptsIdTokens = (
  { requiredScope, expectedAudience }: z.output<typeof issuers>[string],
  clientId = '',
): boolean =>
  requiredScope === undefined && (expectedAudience.length === 0 || expectedAudience.includes(clientId));

function isPrivateUrl(url: string): boolean {
  if (!URL.canParse(url)) return false;
  const { protocol, hostname } = new URL(url);
  return protocol === 'https:' || (protocol === 'http:' && isLoopback(withoutBrackets(hostname)));
}
