/** A certified OpenID Connect provider. Its access tokens are opaque, and only its UserInfo has names and groups. */

import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exportJWK, generateKeyPair } from 'jose';
import Provider from 'oidc-provider';
import { onTestFinished } from 'vitest';

export const CLIENT = { clientId: 'console', clientSecret: 'known to the nodes: 100% + more' };

/** The provider's own pages would load fonts from the internet. */
const LOGIN_PAGE = `<!doctype html><link rel="icon" href="data:,"><form><input name="user" aria-label="Account">
  <button>Sign in</button><button name="deny" value="1">Deny</button></form>`;

const { privateKey } = await generateKeyPair('RS256', { extractable: true });

/** Listens until the test ends, and returns the URL. */
export async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export async function startProvider(
  redirectUri: string,
  method: 'client_secret_post' | 'client_secret_basic' | 'none' = 'client_secret_post',
) {
  const server = createServer();
  const url = await listen(server);
  const provider = new Provider(url, {
    clients: [
      {
        client_id: CLIENT.clientId,
        ...(method !== 'none' && { client_secret: CLIENT.clientSecret }),
        token_endpoint_auth_method: method,
        redirect_uris: [redirectUri],
      },
    ],
    clientAuthMethods: [method],
    jwks: { keys: [await exportJWK(privateKey)] },
    pkce: { required: () => true },
    claims: { email: ['email', 'email_verified'], profile: ['groups'] },
    features: { devInteractions: { enabled: false } },
    ttl: { AccessToken: 60, Grant: 600, IdToken: 60, Interaction: 600, Session: 600 },
    renderError: (context, error) => void Object.assign(context, { body: error }),
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({
        sub,
        email: `${sub}@example.com`,
        email_verified: sub !== 'unverified',
        groups: ['support'],
      }),
    }),
  });
  const serve = provider.callback();
  server.on('request', async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', url);
    if (!pathname.startsWith('/interaction/')) return serve(request, response);
    if (searchParams.has('deny'))
      return provider.interactionFinished(request, response, {
        error: 'access_denied',
        error_description: '<i>not assigned</i>',
      });
    const accountId = searchParams.get('user');
    if (!accountId) return void response.setHeader('content-type', 'text/html').end(LOGIN_PAGE);
    const grant = new provider.Grant({ accountId, clientId: CLIENT.clientId });
    grant.addOIDCScope('openid profile email');
    return provider.interactionFinished(request, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    });
  });
  const issuer = {
    expectedIssuer: url,
    jwksEndpointUrl: `${url}/jwks`,
    expectedAudience: ['odradek'],
    subClaimName: 'email',
    groupsClaimName: 'groups',
  };
  return { url, issuer };
}
