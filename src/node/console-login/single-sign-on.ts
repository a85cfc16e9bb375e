/** Turns a login at an OpenID Connect provider into a console session, under the rules of its issuer. */

import * as z from 'zod';
import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { textOf } from '../../core/protocol/access/scram.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { type Principal, principalText } from '../../core/security/principal.ts';
import { BEARER } from '../../core/security/token-client.ts';
import type { Issuer } from '../../core/security/tokens.ts';
import { FailureLimiter, TooManyFailuresError } from '../../core/server/apis/auth/failure-limiter.ts';
import { senderOf } from '../../core/server/apis/auth/http-access.ts';
import { storeConsoleSession } from '../../core/server/apis/console-session-store.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { BROKER_METRICS } from '../../core/server/apis/metrics.ts';
import type { RequestContext } from '../../core/server/apis/request-context.ts';
import type { NodeConfig } from '../../core/server/config/config.ts';
import { ID_TOKEN_PLACEHOLDER } from '../../core/server/config/console-login.ts';
import { NODE_LISTENER } from '../../core/server/config/listener-config.ts';
import type { HttpCall } from '../../core/transport/http/http-router.ts';
import { addressOf } from '../../core/transport/limits/connection-limiter.ts';
import { loginPrincipal, requestedScopes } from './identity.ts';
import { Provider, reasonOf } from './provider.ts';

const REQUEST = z.object({
  redirectUri: z.url({ protocol: /^https?$/ }),
  verifier: z.string().default(''),
  query: z.string().default(''),
});
const NEEDS_TLS =
  'single sign-on requires HTTPS. If TLS ends at a proxy, list the proxy in security.trustedProxies, and have it send X-Forwarded-Proto';
/** The logins of one address wait for each other, so a slow provider must not let them pile up. */
const WAIT_MS_MAX = 10_000;

export class SingleSignOn {
  readonly #context: BrokerContext;
  readonly #issuer: Issuer;
  readonly #provider: Provider;
  readonly #logoutUrl: string | undefined;
  readonly #limiter: FailureLimiter;
  readonly #logger: Logger;

  constructor({ security, limits }: NodeConfig, context: BrokerContext) {
    const { clientId, clientSecret, scopes, logoutUrl } = security.console;
    const { authenticator, clock, logger } = context;
    const issuer = authenticator.issuers.find(({ name }) => name === security.console.issuer);
    if (!issuer?.expectedIssuer || !clientId) throw new Error('security.console was not validated');
    this.#context = context;
    this.#issuer = issuer;
    this.#logoutUrl = logoutUrl;
    this.#provider = new Provider({
      issuerUrl: issuer.expectedIssuer,
      clientId,
      clientSecret,
      scopes: requestedScopes(scopes, issuer),
      clock,
    });
    this.#limiter = new FailureLimiter(clock, limits.loginFailureRatePerAddressMax);
    this.#logger = boundedLogger(logger, clock);
  }

  async handle(step: 'begin' | 'finish', call: HttpCall): Promise<[status: number, body: object]> {
    const { authenticator, image, meter = silentMeter } = this.#context;
    const from = senderOf(call, NODE_LISTENER);
    const { caller } = from;
    // The response holds the session's password, so the rule for tokens applies.
    if (!authenticator.offeredTo(caller).includes(BEARER)) return [403, { message: NEEDS_TLS }];
    const request = requestIn(call.body);
    if (!request) return [400, { message: 'the body must be a JSON object with a redirectUri' }];
    const event = { caller, clientId: null, mechanism: 'OIDC' };
    try {
      requireLevel(image(), FEATURE_LEVEL.sessions, 'single sign-on requires');
      if (step === 'begin') return [200, await this.#provider.begin(request.redirectUri)];
      const { principal, idToken } = await this.#authenticate(request, call.remote);
      caller.identify(principal);
      const session = await this.#createSession(from);
      authenticator.emit({ ...event, type: 'login', principal: principalText(principal) });
      return [
        200,
        {
          ...session,
          logoutUrl: this.#logoutUrl?.replaceAll(ID_TOKEN_PLACEHOLDER, encodeURIComponent(idToken)),
        },
      ];
    } catch (error) {
      const reason = reasonOf(error);
      this.#logger.warn(
        { remote: call.remote, reason, configKey: 'security.console' },
        'Single sign-on failed',
      );
      if (error instanceof TooManyFailuresError) return [429, { message: reason }];
      if (step === 'begin' || error instanceof KafkaError) return [503, { message: reason }];
      meter.counter(BROKER_METRICS.failedAuthentications, 'credentials').add();
      authenticator.emit({ ...event, type: 'loginFailed', reason });
      return [403, { message: reason }];
    }
  }

  #authenticate(
    request: z.output<typeof REQUEST>,
    remote: string,
  ): Promise<{ principal: Principal; idToken: string }> {
    const { clock } = this.#context;
    const deadlineMs = clock.monotonicMs() + WAIT_MS_MAX;
    return this.#limiter.check(addressOf(remote), async () => {
      if (clock.monotonicMs() > deadlineMs)
        throw new KafkaError('REQUEST_TIMED_OUT', 'the provider is responding slowly; try again');
      const login = await this.#provider.finish(request, request.query);
      return { principal: await loginPrincipal(login, this.#issuer, this.#logger), idToken: login.idToken };
    });
  }

  async #createSession(from: RequestContext): Promise<object> {
    const { principal } = from.caller;
    // An earlier end of the user's sessions, which this node has yet to learn of, would end the new one too.
    await this.#context.catchUp.confirm();
    if (this.#context.access.endUserOfClient(from.caller) !== undefined)
      throw new Error(
        `end users get no console session, and ${principalText(principal)} has no grant without a key pattern`,
      );
    const { session, password } = this.#context.authenticator.consoleSessions.issue(principal);
    await storeConsoleSession(this.#context, from, { added: session });
    return { name: principal.name, username: session.username, password };
  }
}

function requestIn(body: Uint8Array): z.output<typeof REQUEST> | undefined {
  try {
    return REQUEST.parse(JSON.parse(textOf(body)));
  } catch {
    return undefined;
  }
}
