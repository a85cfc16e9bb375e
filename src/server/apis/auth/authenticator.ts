import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { credentialKey } from '../../../cluster/metadata/sections/scram-credentials.ts';
import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { boundedLogger } from '../../../platform/logging/bounded-logger.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, HashName, Logger, Meter, Random, Timers } from '../../../platform/ports.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { KafkaError } from '../../../protocol/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import {
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  scramCredential,
} from '../../../protocol/scram.ts';
import { FakeCredentials } from '../../../security/fake-credentials.ts';
import {
  type AsyncExchange,
  type Authenticated,
  AuthenticationError,
  type Crypto,
  type Exchange,
  type Pbkdf2,
  plainExchange,
  scramExchange,
} from '../../../security/mechanisms.ts';
import {
  ANONYMOUS,
  CLUSTER_SECRET,
  NODE,
  type Principal,
  principalText,
  USER,
} from '../../../security/principal.ts';
import { BEARER } from '../../../security/token-client.ts';
import { bearerExchange, type TokenCheck, TokenUncheckedError } from '../../../security/tokens.ts';
import { BROKER_METRICS } from '../metrics.ts';
import type { RequestContext } from '../request-context.ts';
import { FailureLimiter, TooManyFailuresError } from './failure-limiter.ts';

/** Whether a listener accepts PLAIN and OAUTHBEARER from other machines without TLS. */
export interface PlaintextRule {
  readonly isAllowed: boolean;
  /** The config key that allows it. */
  readonly configKey: string;
}

export interface AuthenticatorOptions {
  /** The accepted cluster secrets. A caller that authenticates with one of them has full access. */
  readonly clusterSecrets: readonly string[];
  /** A further cluster secret, which is accepted only during an upgrade. */
  readonly formerSecret?: { readonly text: string; isAccepted(): boolean } | undefined;
  /** Users must re-authenticate after this time. 0 disables re-authentication. */
  readonly connectionsMaxReauthMs: number;
  /** Token validation settings; undefined if OAUTHBEARER is disabled. */
  readonly tokens?: TokenCheck | undefined;
  /** Accepts any token without `tokens`, and leaves its client anonymous. Only `odradek dev` and test clusters set it. */
  readonly ignoresTokens?: boolean;
  readonly limits?: typeof DEFAULT_LIMITS;
  /** The function that hashes SASL PLAIN and HTTP Basic passwords. The default runs on the calling thread. */
  readonly pbkdf2?: Pbkdf2 | undefined;
  readonly random: Random;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  /** If omitted, no listener allows it. */
  plaintextRuleOf?(listener: string): PlaintextRule;
  image(): MetadataImage;
}

type Caller = RequestContext['caller'];

interface Attempt {
  readonly mechanism: string;
  readonly exchange: Exchange | AsyncExchange;
}

interface Session {
  readonly principal: Principal;
  readonly expiresAtMs: number;
}

export interface SaslStep {
  readonly response: Uint8Array;
  /**
   * The time until the caller must re-authenticate. 0 if the session does not expire or the exchange is
   * incomplete.
   */
  readonly sessionLifetimeMs: number;
}

/** The node implements the client's mechanism, but cannot offer it. The message says what to configure. */
export class MechanismUnavailableError extends KafkaError {
  constructor(message: string) {
    super('UNSUPPORTED_SASL_MECHANISM', message);
  }
}

const DEFAULT_LIMITS = { loginFailureRatePerAddressMax: 10, bytesBeforeLoginMax: 2 ** 20 };
const NO_PLAINTEXT: PlaintextRule = { isAllowed: false, configKey: 'security.allowPlaintextCredentials' };
const SALT_BYTES = 16;
/** The response to a failed authentication is delayed by this time to slow down password guessing. */
const FAILURE_DELAY_MS = 500;
const SCRAM_NAMES = Object.keys(SCRAM_MECHANISMS) as ScramMechanism[];

/**
 * Authenticates connections with SASL. A connection keeps its first principal, and may have to
 * re-authenticate before its session expires (KIP-368).
 */
export class Authenticator {
  readonly #options: AuthenticatorOptions;
  readonly #crypto: Crypto;
  readonly #attempts = new WeakMap<Caller, Attempt>();
  readonly #sessions = new WeakMap<Caller, Session>();
  /** Connections on which authentication failed. They get no second attempt. */
  readonly #rejected = new WeakSet<Caller>();
  readonly #nodeCredentials: readonly ScramCredential[];
  readonly #formerCredential: ScramCredential | undefined;
  /** Connections whose latest SASL message is still being verified. */
  readonly #checking = new WeakSet<Caller>();
  readonly #fakes: FakeCredentials;
  readonly #limiter: FailureLimiter;
  readonly #logger: Logger;
  #hasIgnoredToken = false;

  constructor(options: AuthenticatorOptions) {
    const { clusterSecrets, formerSecret, random, clock, limits = DEFAULT_LIMITS } = options;
    this.#options = options;
    this.#crypto = { digests: nodeDigests, random };
    const salt = random.bytes(SALT_BYTES);
    this.#nodeCredentials = clusterSecrets.map((secret) =>
      scramCredential(nodeDigests, 'sha256', secret, salt),
    );
    this.#formerCredential = formerSecret && scramCredential(nodeDigests, 'sha256', formerSecret.text, salt);
    this.#fakes = new FakeCredentials(nodeDigests, random.bytes(SALT_BYTES));
    this.#limiter = new FailureLimiter(clock, limits.loginFailureRatePerAddressMax);
    this.#logger = boundedLogger(options.logger, clock);
  }

  /** Starts a SASL exchange. @throws KafkaError UNSUPPORTED_SASL_MECHANISM, ILLEGAL_SASL_STATE */
  begin({ caller }: RequestContext, mechanism: string): void {
    if (this.#rejected.has(caller))
      throw new KafkaError('ILLEGAL_SASL_STATE', 'authentication has already failed on this connection');
    if (this.#checking.has(caller))
      throw new KafkaError('ILLEGAL_SASL_STATE', 'an authentication is in progress on this connection');
    const exchange = this.#exchangeFor(caller, mechanism);
    if (!exchange) throw this.#unsupported(caller, mechanism);
    void exchange.next();
    this.#attempts.set(caller, { mechanism, exchange });
  }

  #unsupported(caller: Caller, mechanism: string): KafkaError {
    if (mechanism !== 'PLAIN' && mechanism !== BEARER) return new KafkaError('UNSUPPORTED_SASL_MECHANISM');
    if (mechanism === BEARER && !this.#acceptsTokens)
      return new MechanismUnavailableError(
        `the server does not support ${BEARER}, because it has no key to verify tokens; set security.oauthBearer.publicKey, secret or jwksEndpointUrl`,
      );
    const { configKey: plaintextConfigKey } = this.#plaintextRuleOf(caller);
    this.#logger.warn(
      { mechanism, remote: caller.remote, configKey: 'security.trustedProxies', plaintextConfigKey },
      'Authentication requires TLS, up to this node or to a trusted proxy',
    );
    return new MechanismUnavailableError(
      `${mechanism} requires TLS, but the node sees an unencrypted connection from ${caller.remote.replace(/:\d+$/, '')}. If TLS ends at a proxy, list the proxy in security.trustedProxies, and have it send X-Forwarded-Proto or the PROXY protocol. In a private network or a service mesh, set ${plaintextConfigKey}`,
    );
  }

  #plaintextRuleOf({ listener }: Caller): PlaintextRule {
    return this.#options.plaintextRuleOf?.(listener) ?? NO_PLAINTEXT;
  }

  get #acceptsTokens(): boolean {
    return this.#options.tokens !== undefined || this.#options.ignoresTokens === true;
  }

  /** Returns the SASL mechanisms available to a caller. */
  offeredTo(caller: Caller): string[] {
    // PLAIN and OAUTHBEARER send the secret itself, so by default they require TLS or a loopback connection.
    const isPrivate = caller.isEncrypted || isLocal(caller) || this.#plaintextRuleOf(caller).isAllowed;
    return [
      ...SCRAM_NAMES,
      ...(isPrivate ? ['PLAIN'] : []),
      ...(isPrivate && this.#acceptsTokens ? [BEARER] : []),
      ...(this.#nodeCredentials.length > 0 && caller.encoding === 'websocket' ? [CLUSTER_SECRET] : []),
    ];
  }

  /** Processes the client's next SASL message. @throws KafkaError */
  async next(from: RequestContext, message: Uint8Array): Promise<SaslStep> {
    const { caller } = from;
    const attempt = this.#attempts.get(caller);
    // Remove the connection's SASL exchange while this message is verified. A second message that arrives
    // meanwhile then finds no exchange and is rejected.
    this.#attempts.delete(caller);
    if (!attempt)
      throw new KafkaError('ILLEGAL_SASL_STATE', 'send SaslHandshake first to select a mechanism');
    this.#checking.add(caller);
    try {
      const step = await this.#check(caller, attempt, message);
      if (step.done) return this.#accept(from, attempt.mechanism, step.value);
      this.#attempts.set(caller, attempt);
      return { response: step.value, sessionLifetimeMs: 0 };
    } catch (error) {
      if (error instanceof TokenUncheckedError) this.#postponed(from, error);
      else await this.#failed(from, attempt.mechanism, error);
      throw error;
    } finally {
      this.#checking.delete(caller);
    }
  }

  async #check(
    caller: Caller,
    { mechanism, exchange }: Attempt,
    message: Uint8Array,
  ): Promise<IteratorResult<Uint8Array, Authenticated>> {
    const { bytesBeforeLoginMax } = this.#options.limits ?? DEFAULT_LIMITS;
    const check = () => {
      if (message.length > bytesBeforeLoginMax)
        throw new AuthenticationError(
          '',
          `the message exceeds limits.bytesBeforeLoginMax (${bytesBeforeLoginMax} bytes)`,
        );
      return exchange.next(message);
    };
    // A signature cannot be guessed, and checking one costs about as much as the connection that each attempt
    // needs. A limit would only let a stranger lock out the other users of its address.
    if (mechanism === BEARER) return check();
    // Failed authentications are rate-limited per IP address, separately for nodes and users. Otherwise a
    // client with a wrong password could lock out a node that runs on the same host.
    const kind = mechanism === CLUSTER_SECRET ? NODE : USER;
    return this.#limiter.check(`${kind} ${caller.remote.replace(/:\d+$/, '')}`, check);
  }

  /** Closes the connection if its SASL session has expired. As in Kafka, this is checked on the next request. */
  closeIfExpired({ caller, clientId }: RequestContext): boolean {
    const session = this.#sessions.get(caller);
    const { clock, meter = silentMeter } = this.#options;
    if (session === undefined || clock.monotonicMs() < session.expiresAtMs) return false;
    this.#logger.info(
      { ...session.principal, clientId, remote: caller.remote },
      'A SASL session has expired',
    );
    meter.counter(BROKER_METRICS.expiredSessions).add();
    caller.close('the SASL session has expired');
    return true;
  }

  #accept(
    { caller }: RequestContext,
    mechanism: string,
    { user, response, untilMs, claims }: Authenticated,
  ): SaslStep {
    const principal = { type: mechanism === CLUSTER_SECRET ? NODE : USER, name: user };
    const before = this.#sessions.get(caller)?.principal ?? principal;
    if (principalText(before) !== principalText(principal))
      throw new AuthenticationError(user, 'this connection is already authenticated as another user');
    const { clock, connectionsMaxReauthMs, logger } = this.#options;
    const lifetimeMs = Math.min(
      untilMs === undefined ? Number.POSITIVE_INFINITY : Math.max(untilMs - clock.wallMs(), 1),
      principal.type === USER && connectionsMaxReauthMs > 0
        ? connectionsMaxReauthMs
        : Number.POSITIVE_INFINITY,
    );
    this.#sessions.set(caller, { principal, expiresAtMs: clock.monotonicMs() + lifetimeMs });
    caller.identify(claims ? { ...principal, claims } : principal);
    logger.debug({ ...principal, mechanism, remote: caller.remote }, 'A caller authenticated');
    return { response, sessionLifetimeMs: Number.isFinite(lifetimeMs) ? Math.ceil(lifetimeMs) : 0 };
  }

  #exchangeFor(caller: Caller, mechanism: string): Exchange | AsyncExchange | undefined {
    if (!this.offeredTo(caller).includes(mechanism)) return undefined;
    const { tokens, formerSecret } = this.#options;
    const [first, ...others] = this.#nodeCredentials;
    if (this.#formerCredential && formerSecret?.isAccepted()) others.push(this.#formerCredential);
    if (mechanism === CLUSTER_SECRET && first)
      return scramExchange('sha256', () => [first, ...others], this.#crypto);
    if (mechanism === BEARER) return tokens ? bearerExchange(tokens) : this.#ignoreToken();
    if (mechanism === 'PLAIN') {
      const findAll = (user: string) => SCRAM_NAMES.map((name) => this.#credentialOf(user, name));
      return plainExchange(findAll, nodeDigests, this.#options.pbkdf2 ?? nodeDigests.pbkdf2);
    }
    const name = mechanism as ScramMechanism;
    return scramExchange(
      SCRAM_MECHANISMS[name].hash,
      (user) => [this.#credentialOf(user, name)],
      this.#crypto,
    );
  }

  /** The client stays anonymous, so an unverified token grants nothing that a client without one lacks. */
  *#ignoreToken(): Exchange {
    yield new Uint8Array(0);
    if (!this.#hasIgnoredToken)
      this.#logger.warn(
        { configKey: 'security.oauthBearer' },
        'Tokens are not verified by odradek dev, and every user can read and write every key',
      );
    this.#hasIgnoredToken = true;
    return { user: ANONYMOUS.name, response: new Uint8Array(0) };
  }

  #credentialOf(user: string, mechanism: ScramMechanism): ScramCredential & { readonly hash: HashName } {
    const image = this.#options.image();
    const { number, hash } = SCRAM_MECHANISMS[mechanism];
    // A fake credential, used for unknown users, is computed for existing users too, so that timing does not
    // reveal whether a user exists.
    const fake = this.#fakes.of(image, user, mechanism);
    return { ...(image.scramCredentials.get(credentialKey({ user, mechanism: number })) ?? fake), hash };
  }

  #postponed({ caller, clientId }: RequestContext, { message: reason }: TokenUncheckedError): void {
    const { meter = silentMeter } = this.#options;
    meter.counter(BROKER_METRICS.failedAuthentications, 'issuerUnavailable').add();
    this.#logger.warn(
      { clientId, remote: caller.remote, reason, configKey: 'security.oauthBearer.jwksEndpointUrl' },
      'A token could not be checked',
    );
    // Other clients give up after any error response to SASL, but retry after a disconnect.
    const isRetried =
      caller.encoding === 'websocket' &&
      (caller.catalogueVersion ?? 0) >= FEATURE_LEVEL.retriableAuthentication;
    if (!isRetried) caller.close(reason);
  }

  async #failed({ caller, clientId }: RequestContext, mechanism: string, error: unknown): Promise<void> {
    const { timers, meter = silentMeter } = this.#options;
    this.#rejected.add(caller);
    const isUnchecked = error instanceof TooManyFailuresError;
    meter
      .counter(
        BROKER_METRICS.failedAuthentications,
        isUnchecked ? 'loginFailureRatePerAddressMax' : 'credentials',
      )
      .add();
    const user = error instanceof AuthenticationError ? error.user : undefined;
    const { message: reason } = error as Error;
    const fields = { user, mechanism, clientId, remote: caller.remote, reason };
    this.#logger.warn(
      fields,
      isUnchecked ? 'Authentication was rejected by the rate limit' : 'Authentication failed',
    );
    await sleep(timers, FAILURE_DELAY_MS);
    // A rate-limited attempt may have valid credentials, so disconnect: clients retry after a disconnect, but
    // give up after an error response.
    if (isUnchecked) caller.close(reason);
    // Close after the error response has been sent.
    else timers.soon(() => caller.close('authentication failed'));
  }
}

/** True for a caller on this machine. */
const isLocal = ({ remote }: Caller): boolean => /^(::ffff:)?127\.|^::1:/.test(remote);
