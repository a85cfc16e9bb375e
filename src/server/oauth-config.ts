/** The config keys for token authentication (SASL/OAUTHBEARER). */

import * as z from 'zod';
import { publicKeysIn } from '../transport/http/token-keys.ts';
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
      'The shared secret that verifies tokens signed with HS256, HS384 or HS512, instead of `jwksEndpointUrl`. Anyone who knows it can act as any user.',
    ),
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

/**
 * Validates constraints that span several `security.oauthBearer` keys, and reports each violation with the
 * key to change.
 */
export function checkOauthBearer(
  { jwksEndpointUrl, publicKey, secret, expectedAudience, requiredScope }: z.output<typeof oauthBearer>,
  reject: (key: string, message: string) => void,
): void {
  const isNarrow = expectedAudience.length > 0 || requiredScope !== undefined;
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
