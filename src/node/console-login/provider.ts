/**
 * The client of an OpenID Connect provider: the authorization code flow with PKCE. It runs on the node, because most
 * providers require a client secret. It keeps no state of a login, so any node can finish one that another began.
 */

import * as oauth from 'oauth4webapi';
import { truncated } from '../../core/platform/logging/bounded-logger.ts';
import type { Clock } from '../../core/platform/ports.ts';

const TIMEOUT_MS = 5_000;
const DISCOVERY_AGE_MS_MAX = 10 * 60_000;
/** Anybody can begin a login, so a failed discovery is not repeated for each of them. */
const DISCOVERY_RETRY_MS = 2_000;

export interface ProviderOptions {
  readonly issuerUrl: string;
  readonly clientId: string;
  readonly clientSecret?: string | undefined;
  readonly scopes: readonly string[];
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/** What the browser keeps while the user is at the provider. */
export interface PendingLogin {
  readonly redirectUri: string;
  readonly verifier: string;
}

export interface ProviderLogin {
  /** Its claims have been validated, but its signature has not. */
  readonly idToken: string;
  readonly claims: oauth.IDToken;
  readonly grantedScopes: readonly string[];
  /** It can be opaque, or meant for another service. */
  readonly accessToken: string;
  /** Requests the claims that some providers leave out of the ID token. Returns undefined if the access token is rejected. */
  userInfo(): Promise<object | undefined>;
}

/**
 * The state and the nonce appear in URLs. They are derived from the verifier, which does not, so a stolen URL is
 * useless even if the provider ignores PKCE.
 */
const derived = (purpose: 'state' | 'nonce', verifier: string): Promise<string> =>
  oauth.calculatePKCECodeChallenge(`${purpose} ${verifier}`);

export class Provider {
  readonly #options: ProviderOptions;
  readonly #client: oauth.Client;
  readonly #http: oauth.HttpRequestOptions<string, unknown>;
  #discovery: { readonly server: Promise<oauth.AuthorizationServer>; untilMs: number } | undefined;

  constructor(options: ProviderOptions) {
    this.#options = options;
    this.#client = { client_id: options.clientId };
    this.#http = {
      signal: () => AbortSignal.timeout(TIMEOUT_MS),
      // The config allows that only on loopback.
      [oauth.allowInsecureRequests]: options.issuerUrl.startsWith('http:'),
    };
  }

  /** Returns the URL at which the user logs in. The provider checks that `redirectUri` is registered. */
  async begin(redirectUri: string): Promise<{ readonly url: string; readonly verifier: string }> {
    const { authorization_endpoint: endpoint = '' } = await this.#server();
    if (!/^https?:\/\//.test(endpoint)) throw new Error('the provider has no authorization_endpoint');
    const verifier = oauth.generateRandomCodeVerifier();
    const url = new URL(endpoint);
    const parameters = {
      response_type: 'code',
      client_id: this.#options.clientId,
      redirect_uri: redirectUri,
      scope: this.#options.scopes.join(' '),
      state: await derived('state', verifier),
      nonce: await derived('nonce', verifier),
      code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
      code_challenge_method: 'S256',
    };
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
    return { url: url.href, verifier };
  }

  /** Redeems the code in `query`, with which the provider sent the user back. */
  async finish({ redirectUri, verifier }: PendingLogin, query: string): Promise<ProviderLogin> {
    const [server, client, http] = [await this.#server(), this.#client, this.#http];
    const state = await derived('state', verifier);
    const parameters = oauth.validateAuthResponse(server, client, new URLSearchParams(query), state);
    const tokens = await this.#asClient(server, async (authentication) => {
      const response = await oauth.authorizationCodeGrantRequest(
        server,
        client,
        authentication,
        parameters,
        redirectUri,
        verifier,
        http,
      );
      return oauth.processAuthorizationCodeResponse(server, client, response, {
        expectedNonce: await derived('nonce', verifier),
        requireIdToken: true,
      });
    });
    const claims = oauth.getValidatedIdTokenClaims(tokens);
    if (!claims || !tokens.id_token) throw new Error('the provider returned no ID token');
    return {
      idToken: tokens.id_token,
      accessToken: tokens.access_token,
      claims,
      // A provider may omit the scopes if it has granted all of them (RFC 6749, section 5.1).
      grantedScopes: tokens.scope?.split(' ') ?? this.#options.scopes,
      userInfo: async () => {
        if (!server.userinfo_endpoint) return {};
        const info = await oauth.userInfoRequest(server, client, tokens.access_token, http);
        if (info.status !== 401) return oauth.processUserInfoResponse(server, client, claims.sub, info);
        await info.body?.cancel();
        return undefined;
      },
    };
  }

  /**
   * Prefers to send the secret in the request body, because providers disagree on how it is escaped in HTTP Basic. But
   * the discovery document lists the methods of all clients, and this one may be registered for HTTP Basic only.
   */
  async #asClient<Result>(
    { token_endpoint_auth_methods_supported: methods = [] }: oauth.AuthorizationServer,
    request: (authentication: oauth.ClientAuth) => Promise<Result>,
  ): Promise<Result> {
    const { clientSecret } = this.#options;
    if (clientSecret === undefined) return request(oauth.None());
    if (methods.includes('client_secret_post'))
      try {
        return await request(oauth.ClientSecretPost(clientSecret));
      } catch (error) {
        // A code stays valid if the client was not authenticated.
        if (!isClientRejected(error) || !methods.includes('client_secret_basic')) throw error;
      }
    return request(oauth.ClientSecretBasic(clientSecret));
  }

  #server(): Promise<oauth.AuthorizationServer> {
    const { clock, issuerUrl } = this.#options;
    if (this.#discovery && clock.monotonicMs() < this.#discovery.untilMs) return this.#discovery.server;
    const issuer = new URL(issuerUrl);
    const server = oauth
      .discoveryRequest(issuer, this.#http)
      .then((response) => oauth.processDiscoveryResponse(issuer, response))
      .catch((error: unknown) => {
        discovery.untilMs = clock.monotonicMs() + DISCOVERY_RETRY_MS;
        throw new Error(`cannot read the OpenID configuration of ${issuerUrl}: ${reasonOf(error)}`);
      });
    const discovery = { server, untilMs: clock.monotonicMs() + DISCOVERY_AGE_MS_MAX };
    this.#discovery = discovery;
    return server;
  }
}

const isClientRejected = (error: unknown): boolean =>
  error instanceof oauth.WWWAuthenticateChallengeError ||
  (error instanceof oauth.ResponseBodyError && error.error === 'invalid_client');

/** Describes a failure, in the provider's words if it gave any. The library's errors also hold tokens, so log only this. */
export function reasonOf(error: unknown): string {
  const said =
    error instanceof oauth.WWWAuthenticateChallengeError
      ? error.cause[0]?.parameters
      : error instanceof oauth.AuthorizationResponseError || error instanceof oauth.ResponseBodyError
        ? error
        : undefined;
  if (said?.error)
    return truncated(
      `the provider responded with ${[said.error, said.error_description ?? []].flat().join(': ')}`,
    );
  const { message, cause } = error as Error;
  if (cause instanceof Response) return `${message} (HTTP ${cause.status})`;
  const { code } = Object(cause);
  return cause instanceof Error && typeof code === 'string' ? `${message} (${code})` : message;
}
