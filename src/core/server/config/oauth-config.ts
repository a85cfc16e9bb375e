/** The config keys for token authentication (SASL/OAUTHBEARER). */

import * as z from 'zod';
import { claimsProblem } from '../../cluster/metadata/key-pattern.ts';
import { DEFAULT_ISSUER } from '../../security/principal.ts';
import { superUserProblem } from '../../security/unmatched-acls.ts';
import { publicKeysIn } from '../../transport/http/token-keys.ts';
import { text } from './listener-config.ts';

export const oauthBearer = z.strictObject({
  jwksEndpointUrl: z
    .url({ protocol: /^https?$/ })
    .optional()
    .describe(
      "The URL of the token issuer's JSON Web Key Set (JWKS), used to verify token signatures. Setting it enables SASL/OAUTHBEARER, and requires `expectedAudience` or `requiredScope`. Equivalent to Kafka's `sasl.oauthbearer.jwks.endpoint.url`.",
    ),
  publicKey: z
    .string()
    .max(20_000)
    .optional()
    .describe(
      'The public key or certificate, in PEM format, that verifies token signatures instead of `jwksEndpointUrl`. To rotate keys, concatenate several.',
    ),
  secret: z
    .string()
    .min(32)
    .max(1000)
    .optional()
    .meta({ writeOnly: true })
    .describe(
      'The shared secret that verifies tokens signed with HS256, HS384 or HS512, instead of `jwksEndpointUrl`. Anyone who knows it can act as any user of this issuer.',
    ),
  acceptedSecrets: z
    .array(z.string().min(32).max(1000))
    .max(3)
    .optional()
    .meta({ writeOnly: true })
    .describe('Additional secrets that verify tokens. Use it to rotate `secret`.'),
  expectedAudience: z
    .array(text)
    .max(100)
    .default([])
    .describe(
      "The accepted audiences. If the list is not empty, a token's `aud` claim must contain one of them. Equivalent to Kafka's `sasl.oauthbearer.expected.audience`.",
    ),
  expectedIssuer: text
    .optional()
    .describe(
      "The value that a token's `iss` claim must have. If unset, the issuer is not checked. Equivalent to Kafka's `sasl.oauthbearer.expected.issuer`.",
    ),
  scopeClaimName: text
    .default('scope')
    .describe(
      "The name of the token claim that lists the scopes. Equivalent to Kafka's `sasl.oauthbearer.scope.claim.name`.",
    ),
  requiredScope: text
    .optional()
    .describe('A scope that every token must include. If unset, scopes are not checked.'),
  subClaimName: text
    .default('sub')
    .describe(
      "The name of the token claim that holds the username. Equivalent to Kafka's `sasl.oauthbearer.sub.claim.name`.",
    ),
});

const CLAIM_FORM = 'must be CLAIM=VALUE, such as hd=example.com';

const issuer = oauthBearer.extend({
  groupsClaimName: text
    .optional()
    .describe(
      'The claim that lists the groups of a user, such as `groups` or `realm_access.roles`. ACLs name them as `Group@NAME:support`.',
    ),
  requiredClaims: z
    .array(
      z
        .string(CLAIM_FORM)
        .min(1, { error: CLAIM_FORM, abort: true })
        .max(1000, 'must have at most 1,000 characters')
        .regex(/^[^=\s]+=.+$/, CLAIM_FORM),
    )
    .max(100)
    .optional()
    .describe(
      'The claims that every token and console login must have, each as `CLAIM=VALUE`, such as `email_verified=true` or `hd=example.com`. If a claim is listed several times, one of its values is enough. An entry for `azp` or `client_id` can replace `expectedAudience`.',
    ),
  iatBackdateMs: z
    .int()
    .min(0)
    .max(600_000)
    .default(0)
    .describe(
      'The time by which the issuer sets `iat` into the past: 5 minutes for Entra ID. Without it, new tokens are rejected for that long after `sessions end`.',
    ),
  endUsersOnly: z
    .boolean()
    .default(false)
    .describe(
      'Limits the users of this issuer to grants with a key pattern and to topics that `User@NAME:*` may read, whatever their tokens say. They are never super users. Requires `security.acls`.',
    ),
});

export const issuers = z.record(z.string(), issuer);

interface TokenConfig {
  readonly strictest?: TokenConfig;
  readonly edition?: number | undefined;
  readonly isEditionOfMinority?: boolean;
  readonly security: {
    readonly acls: boolean;
    readonly superUsers: readonly string[];
    readonly oauthBearer: z.output<typeof oauthBearer>;
    readonly issuers?: z.output<typeof issuers> | undefined;
  };
}

export interface IssuerConfig extends z.output<typeof issuer> {
  /** Undefined for `security.oauthBearer` without the edition, which has no namespace. */
  readonly name: string | undefined;
  readonly strictest?: IssuerConfig | undefined;
}

/** Returns all issuers that a node trusts. */
export function issuersOf({
  edition,
  isEditionOfMinority,
  security,
  strictest,
}: TokenConfig): IssuerConfig[] {
  const named = Object.entries(security.issuers ?? {}).map(([name, keys]) => ({ ...keys, name }));
  const name = edition === undefined || isEditionOfMinority ? undefined : DEFAULT_ISSUER;
  const all = [{ ...security.oauthBearer, name, endUsersOnly: false, iatBackdateMs: 0 }, ...named].filter(
    hasKeys,
  );
  return strictest ? all.map((each, at) => ({ ...each, strictest: issuersOf(strictest)[at] })) : all;
}

const hasKeys = ({ jwksEndpointUrl, publicKey, secret }: z.output<typeof oauthBearer>): boolean =>
  (jwksEndpointUrl ?? publicKey ?? secret) !== undefined;

/** Validates constraints that span several keys, and reports each violation with its path under `security`. */
export function checkIssuers(config: TokenConfig, reject: (path: string[], message: string) => void): void {
  const { security } = config;
  const all = issuersOf(config);
  checkKeys(security.oauthBearer, (key, message) => reject(['oauthBearer', key], message));
  for (const [name, own] of Object.entries(security.issuers ?? {})) {
    const rejectKey = (key: string, message: string) => reject(['issuers', name, key], message);
    if (!/^[a-z][a-z\d]{0,31}$/.test(name) || name === DEFAULT_ISSUER)
      reject(
        ['issuers', name],
        `the name must have up to 32 lowercase letters and digits, start with a letter, and not be ${DEFAULT_ISSUER}`,
      );
    if (hasKeys(own)) checkKeys(own, rejectKey);
    else rejectKey('jwksEndpointUrl', 'required unless publicKey or secret is set');
    if (own.endUsersOnly && !security.acls) rejectKey('endUsersOnly', 'requires security.acls');
    if (own.groupsClaimName && claimsProblem(`{${own.groupsClaimName}}`))
      rejectKey(
        'groupsClaimName',
        'must name a claim that users cannot edit, such as groups or realm_access.roles',
      );
    const others = all.filter((other) => other.name !== name);
    if (others.some((other) => acceptSameTokens(own, other)))
      rejectKey(
        'expectedIssuer',
        'each issuer needs its own expectedIssuer or expectedAudience, by which a token selects it',
      );
    if (others.flatMap(secretsOf).some((secret) => secretsOf(own).includes(secret)))
      rejectKey('secret', 'another issuer has the same secret, so each could sign tokens of the other');
  }
  for (const principal of security.superUsers.filter((each) => !each.startsWith('User:'))) {
    const problem = superUserProblem(principal, all);
    if (problem) reject(['superUsers'], `${principal} cannot be a super user: ${problem}`);
  }
}

const secretsOf = ({ secret, acceptedSecrets = [] }: z.output<typeof issuer>): string[] =>
  secret === undefined ? [] : [secret, ...acceptedSecrets];

const acceptSameTokens = (a: z.output<typeof issuer>, b: z.output<typeof issuer>): boolean =>
  a.expectedIssuer === b.expectedIssuer &&
  (a.expectedAudience.length === 0 ||
    b.expectedAudience.length === 0 ||
    a.expectedAudience.some((each) => b.expectedAudience.includes(each)));

function checkKeys(
  {
    jwksEndpointUrl,
    publicKey,
    secret,
    acceptedSecrets = [],
    expectedAudience,
    requiredScope,
    requiredClaims = [],
  }: z.output<typeof oauthBearer> & Pick<z.output<typeof issuer>, 'requiredClaims'>,
  reject: (key: string, message: string) => void,
): void {
  // The tokens of Clerk and Amazon Cognito have no audience, but name the application that they were issued to.
  const namesClient = requiredClaims.some((pair) => /^(azp|client_id)=/.test(pair));
  const isNarrow = expectedAudience.length > 0 || requiredScope !== undefined || namesClient;
  const sources = [jwksEndpointUrl, publicKey, secret].filter((source) => source !== undefined).length;
  if (sources > 1)
    reject(
      secret === undefined ? 'publicKey' : 'secret',
      'set only one of jwksEndpointUrl, publicKey and secret',
    );
  if (publicKey !== undefined && publicKeysIn(publicKey) === undefined)
    reject(
      'publicKey',
      'must be the PEM text of public keys or certificates, not a private key or a file name',
    );
  if (secret?.includes('-----BEGIN ')) reject('secret', 'is a PEM key; set publicKey instead');
  if (acceptedSecrets.some((each) => each.includes('-----BEGIN ')))
    reject('acceptedSecrets', 'contains a PEM key; set publicKey instead');
  if (acceptedSecrets.length > 0 && secret === undefined)
    reject('secret', 'required when acceptedSecrets is set');
  if (sources > 0 && !isNarrow)
    reject(
      'expectedAudience',
      'set this key or requiredScope; otherwise tokens issued for other services would be accepted',
    );
  if (sources === 0 && isNarrow)
    reject(
      'jwksEndpointUrl',
      'required to verify tokens when expectedAudience or requiredScope is set, unless publicKey or secret is set',
    );
}
