import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import {
  credentialKey,
  credentialsOf,
  passwordsOf,
} from '../../../cluster/metadata/sections/scram-credentials.ts';
import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { boundedLogger } from '../../../platform/logging/bounded-logger.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter, Random, Timers } from '../../../platform/ports.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import { sleep } from '../../../platform/time/retry.ts';
import {
  isEqual,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  scramCredential,
} from '../../../protocol/access/scram.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { endOf } from '../../../security/credentials.ts';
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
import { ConsoleSessions, type ConsoleSessionsOptions, SessionUncheckedError } from './console-sessions.ts';
import { FailureLimiter, TooManyFailuresError } from './failure-limiter.ts';
import { CERTIFICATE, Sessions } from './sessions.ts';

/** Whether a listener accepts PLAIN and OAUTHBEARER from other machines without TLS. */
export interface PlaintextRule {
  readonly isAllowed: boolean;
  /** The config key that allows it. */
  readonly configKey: string;
}

export interface AuthenticatorOptions extends ConsoleSessionsOptions {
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

export interface SessionEvent {
  readonly type: 'login' | 'loginFailed' | 'sessionEnded';
  readonly caller: Caller;
  readonly clientId: string | null;
  readonly mechanism: string;
  /** For a failure, the unverified user name. */
  readonly principal?: string | undefined;
  readonly reason?: string;
  readonly isRenewal?: boolean;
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
registerTwin('MechanismUnavailableError', MechanismUnavailableError);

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
  readonly sessions: Sessions;
  readonly consoleSessions: ConsoleSessions;
  readonly #options: AuthenticatorOptions;
  readonly #crypto: Crypto;
  readonly #attempts = new WeakMap<Caller, Attempt>();
  readonly #observers: ((event: SessionEvent) => void)[] = [];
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
    this.consoleSessions = new ConsoleSessions(options);
    this.sessions = new Sessions({
      ...options,
      logger: this.#logger,
      onEnded: (caller, { principal, mechanism, clientId }, reason) =>
        this.emit({
          type: 'sessionEnded',
          caller,
          clientId,
          mechanism,
          principal: principalText(principal),
          reason,
        }),
    });
  }

  get issuers(): TokenCheck['issuers'] {
    return this.#options.tokens?.issuers ?? [];
  }

  observe(observer: (event: SessionEvent) => void): void {
    this.#observers.push(observer);
  }

  emit(event: SessionEvent): void {
    for (const observer of this.#observers) observer(event);
  }

  /** Begins the session of a caller that has the principal of its certificate. */
  certified(caller: Caller): void {
    const login = { mechanism: CERTIFICATE, clientId: null };
    const { principal } = caller;
    this.sessions.begin(caller, { ...login, principal, expiresAtMs: Number.POSITIVE_INFINITY });
    this.emit({ ...login, type: 'login', caller, principal: principalText(principal) });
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
      if (step.done) return this.#accept(from, attempt.mechanism, this.consoleSessions.resolve(step.value));
      this.#attempts.set(caller, attempt);
      return { response: step.value, sessionLifetimeMs: 0 };
    } catch (error) {
      if (error instanceof TokenUncheckedError) this.#postponed(from, error);
      // Clients retry after a disconnect.
      else if (error instanceof SessionUncheckedError) caller.close(error.message);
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
    const catchingUp = this.consoleSessions.catchUpFor(message);
    if (catchingUp) await catchingUp;
    // Failed authentications are rate-limited per IP address, separately for nodes and users. Otherwise a
    // client with a wrong password could lock out a node that runs on the same host.
    const kind = mechanism === CLUSTER_SECRET ? NODE : USER;
    return this.#limiter.check(`${kind} ${caller.remote.replace(/:\d+$/, '')}`, check);
  }

  /** See `Sessions.closeIfEnded`. */
  closeIfExpired(from: RequestContext, isDiagnostic?: boolean): boolean {
    return this.sessions.closeIfEnded(from, isDiagnostic);
  }

  #principalOf(mechanism: string, { user, principal, storedKey }: Authenticated): Principal {
    if (principal) return principal;
    if (mechanism === CLUSTER_SECRET) return { type: NODE, name: user };
    if (!storedKey) return { type: USER, name: user };
    // The exchange read the password at its first step, and the client decides how long ago that was.
    const stored = credentialsOf(this.#options.image(), user)
      .flatMap(passwordsOf)
      .find((each) => isEqual(each.storedKey, storedKey));
    if (!stored) throw new AuthenticationError(user);
    const password = { mechanism: stored.mechanism, id: stored.passwordId ?? 0 };
    return { type: USER, name: user, credential: { kind: 'password', password } };
  }

  #accept({ caller, clientId }: RequestContext, mechanism: string, authenticated: Authenticated): SaslStep {
    const { user, response, untilMs } = authenticated;
    const principal = this.#principalOf(mechanism, authenticated);
    const ended = endOf(this.#options.image(), principal);
    if (ended) throw new AuthenticationError(user, ended);
    const before = this.sessions.of(caller);
    const isRenewal = before !== undefined && before.mechanism !== CERTIFICATE;
    if (isRenewal && principalText(before.principal) !== principalText(principal))
      throw new AuthenticationError(user, 'this connection is already authenticated as another user');
    const { clock, connectionsMaxReauthMs, logger } = this.#options;
    const lifetimeMs = Math.min(
      untilMs === undefined ? Number.POSITIVE_INFINITY : Math.max(untilMs - clock.wallMs(), 1),
      principal.type !== NODE && connectionsMaxReauthMs > 0
        ? connectionsMaxReauthMs
        : Number.POSITIVE_INFINITY,
    );
    this.sessions.begin(caller, {
      principal,
      mechanism,
      clientId,
      expiresAtMs: clock.monotonicMs() + lifetimeMs,
    });
    caller.identify(principal);
    const { type, name } = principal;
    logger.debug({ type, name, mechanism, remote: caller.remote }, 'A caller authenticated');
    this.emit({
      type: 'login',
      caller,
      clientId,
      mechanism,
      principal: principalText(principal),
      isRenewal,
    });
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
      const findAll = (user: string) =>
        SCRAM_NAMES.flatMap((name) =>
          this.#passwordsOf(user, name).map((each) => ({ ...each, hash: SCRAM_MECHANISMS[name].hash })),
        );
      return plainExchange(findAll, nodeDigests, this.#options.pbkdf2 ?? nodeDigests.pbkdf2);
    }
    const name = mechanism as ScramMechanism;
    return scramExchange(SCRAM_MECHANISMS[name].hash, (user) => this.#passwordsOf(user, name), this.#crypto);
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

  #passwordsOf(user: string, mechanism: ScramMechanism): [ScramCredential, ...ScramCredential[]] {
    const session = mechanism === 'SCRAM-SHA-256' && this.consoleSessions.credentialOf(user);
    if (session) return [session];
    const image = this.#options.image();
    const { number } = SCRAM_MECHANISMS[mechanism];
    // A fake credential, used for unknown users, is computed for existing users too, so that timing does not
    // reveal whether a user exists.
    const fake = this.#fakes.of(image, user, mechanism);
    const stored = image.scramCredentials.get(credentialKey({ user, mechanism: number }));
    return stored ? passwordsOf(stored) : [fake];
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
    this.emit({ type: 'loginFailed', caller, clientId, mechanism, principal: user, reason });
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
