/** The config keys for token authentication (SASL/OAUTHBEARER). */
import * as z from 'zod';
import { text } from './listener-config.ts';

export const oauthBearer = z.strictObject({
  jwksEndpointUrl: z
    .url({ protocol: /^https?$/ })
    .optional()
    .describe(
      "The URL of the token issuer's JSON Web Key Set (JWKS), used to verify token signatures. Setting it enables SASL/OAUTHBEARER, and requires `expectedAudience` or `requiredScope`. Equivalent to Kafka's `sasl.oauthbearer.jwks.endpoint.url`.",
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
  { jwksEndpointUrl, expectedAudience, requiredScope }: z.output<typeof oauthBearer>,
  reject: (key: string, message: string) => void,
): void {
  const isNarrow = expectedAudience.length > 0 || requiredScope !== undefined;
  if (jwksEndpointUrl !== undefined && !isNarrow)
    reject(
      'expectedAudience',
      'set this key or requiredScope; otherwise tokens issued for other services would be accepted',
    );
  if (jwksEndpointUrl === undefined && isNarrow)
    reject('jwksEndpointUrl', 'required to verify tokens when expectedAudience or requiredScope is set');
}
