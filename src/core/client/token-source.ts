/**
 * Obtains tokens or passwords from the application for all connections of a client. The function usually calls a web server,
 * so it may be slow or fail for a while. Such a failure says nothing about the user, and is therefore retriable.
 */

import type { Random, Timer } from '../platform/ports.ts';
import { backoffMs } from '../platform/time/retry.ts';
import { KafkaError } from '../protocol/errors/errors.ts';
import { BEARER, tokenMessages } from '../security/token-client.ts';
import {
  type ClientAuthenticator,
  type CredentialSource,
  saslAuthenticator,
} from '../transport/rpc/sasl-client.ts';
import type { ClientRuntime } from './cluster/rpc.ts';
import { ClientError, closedError } from './errors.ts';
import type { SaslTokenOptions } from './options.ts';

/** A connection waits this long for a token, which is just under the default of a node's `limits.loginTimeoutMs`. */
const WAIT_MS = 9_000;
/** A token that arrived too late for its connection is kept for the next one, which follows within the backoff. */
const UNUSED_MS_MAX = 15_000;
const BACKOFF_MS = 200;
const BACKOFF_MS_MAX = 4_000;
/** A node that cannot check tokens is not helped by a new one, so the function is spared for this time. */
const UNCHECKED_MS = 1_000;
/** The syntax of a bearer token (RFC 6750, section 2.1). An error page or an empty body does not have it. */
const BEARER_TOKEN = /^[\w.~+/-]+=*$/;
/** The messages with which nodes reject an expired token. The protocol has no error code for that. */
const EXPIRED = /^invalid token: ("exp" claim timestamp|it has expired)/;
/** After standby, an identity SDK may return its cached token while it gets a new one. */
const EXPIRED_RETRY_MS = 5_000;
/** Enough to recognize an error page, and too little to reveal a token that the text may contain. */
const QUOTED_CHARS = 24;

type Runtime = Pick<ClientRuntime, 'clock' | 'timers' | 'warnings'> & { readonly random: Random };

/** The connections that wait for the token function. */
interface Wait {
  readonly timer: Timer;
  resolve(token: string): void;
  reject(error: Error): void;
}

/** A kind of secret that a function of the application provides. */
export interface SecretKind {
  readonly noun: 'token' | 'password';
  /** Matches the rejections that may pass within seconds, because the secret is being replaced. */
  readonly outdated: RegExp;
  /** Calls the function once. */
  read(): Promise<string>;
  authenticator(secret: string): ClientAuthenticator;
}

const bearerTokens = (provider: SaslTokenOptions): SecretKind => ({
  noun: 'token',
  outdated: EXPIRED,
  read: () => tokenFrom(provider),
  authenticator: (token) =>
    saslAuthenticator({ mechanism: BEARER, messages: () => tokenMessages(() => token) }),
});

export class TokenSource implements CredentialSource {
  readonly sessions: CredentialSource['sessions'] = new Set();
  readonly #kind: SecretKind;
  readonly #runtime: Runtime;
  #pending: Promise<string> | undefined;
  #wait: Wait | undefined;
  #unused: { readonly token: string; readonly untilMs: number } | undefined;
  /** Counts the refreshes. A call that began before a refresh may return outdated claims. */
  #refreshes = 0;
  #failures = 0;
  #expiredSinceMs: number | undefined;
  #backoff: { readonly error: Error; readonly untilMs: number } | undefined;

  constructor(provider: SaslTokenOptions | SecretKind, runtime: Runtime) {
    this.#kind = 'token' in provider ? bearerTokens(provider) : provider;
    this.#runtime = runtime;
  }

  async obtain(): Promise<ClientAuthenticator> {
    const authenticate = this.#kind.authenticator(await this.#token());
    return async (call, serves) => {
      this.#unused = undefined;
      try {
        const lifetimeMs = await authenticate(call, serves);
        this.#expiredSinceMs = undefined;
        return lifetimeMs;
      } catch (cause) {
        if (!(cause instanceof KafkaError && this.#mayPass(cause))) throw cause;
        // The node's own code could suggest that the queued requests were executed.
        const error = new ClientError('TOKEN_UNAVAILABLE', cause.message, { cause, retriable: true });
        if (cause.retriable)
          this.#backoff = { error, untilMs: this.#runtime.clock.monotonicMs() + UNCHECKED_MS };
        throw error;
      }
    };
  }

  /** Reauthenticates all open connections with a new token. */
  async refresh(): Promise<void> {
    this.#refreshes++;
    this.#unused = undefined;
    this.#backoff = undefined;
    if (this.#wait) this.#call();
    await Promise.all([...this.sessions].map((session) => session.renew()));
  }

  close(): void {
    this.#endWait()?.reject(closedError('client'));
  }

  /** Returns whether a node's rejection may pass: it cannot check the token now, or a cached token has expired. */
  #mayPass({ retriable, message }: KafkaError): boolean {
    if (!this.#kind.outdated.test(message)) return retriable;
    const nowMs = this.#runtime.clock.monotonicMs();
    this.#expiredSinceMs ??= nowMs;
    return nowMs - this.#expiredSinceMs < EXPIRED_RETRY_MS;
  }

  #token(): Promise<string> | string {
    const { clock, timers } = this.#runtime;
    // The wall clock also advances while a device sleeps, as the token's age does.
    if (this.#unused && clock.wallMs() < this.#unused.untilMs) return this.#unused.token;
    if (this.#backoff && clock.monotonicMs() < this.#backoff.untilMs) throw this.#backoff.error;
    this.#pending ??= new Promise((resolve, reject) => {
      const timer = timers.set(WAIT_MS, () =>
        this.#fail(unavailable(`has not returned in ${WAIT_MS} ms`, {}, this.#kind.noun)),
      );
      this.#wait = { timer, resolve, reject };
      this.#call();
    });
    return this.#pending;
  }

  /** Calls the token function. Its result counts even if the connections have stopped waiting for this call. */
  #call(): void {
    const refreshes = this.#refreshes;
    this.#kind.read().then(
      (token) => {
        if (refreshes !== this.#refreshes) return;
        this.#unused = { token, untilMs: this.#runtime.clock.wallMs() + UNUSED_MS_MAX };
        this.#failures = 0;
        this.#backoff = undefined;
        this.#endWait()?.resolve(token);
      },
      (error) => refreshes === this.#refreshes && this.#fail(error),
    );
  }

  #fail(error: KafkaError | ClientError): void {
    const wait = this.#endWait();
    if (!wait) return;
    const { clock, random, warnings } = this.#runtime;
    const delayMs = backoffMs(++this.#failures, BACKOFF_MS, BACKOFF_MS_MAX) * (0.5 + random.float() / 2);
    this.#backoff = { error, untilMs: clock.monotonicMs() + delayMs };
    // A mistake in the token function looks like an outage, and would otherwise be retried in silence.
    if (error.retriable && this.#failures === 1) warnings.warn({ err: error }, `Retrying: ${error.message}`);
    wait.reject(error);
  }

  #endWait(): Wait | undefined {
    const wait = this.#wait;
    if (wait) this.#runtime.timers.clear(wait.timer);
    this.#wait = undefined;
    this.#pending = undefined;
    return wait;
  }
}

export const unavailable = (what: string, options?: ErrorOptions, noun = 'token'): ClientError =>
  new ClientError('TOKEN_UNAVAILABLE', `the ${noun} function ${what}`, { ...options, retriable: true });

const signedOut = (what: string) =>
  new KafkaError('SASL_AUTHENTICATION_FAILED', `the user is signed out: the token function ${what}`);

/** Calls the token function once, and classifies its result. */
async function tokenFrom(provider: SaslTokenOptions): Promise<string> {
  let result: unknown;
  let status = 200;
  try {
    const returned = await provider.token();
    const isResponse = typeof returned === 'object' && typeof returned?.text === 'function';
    if (isResponse) status = returned.status;
    // The body of a failed response is read too, because that releases its connection.
    result = isResponse ? await returned.text() : returned;
  } catch (cause) {
    throw unavailable(`failed: ${(cause as Error | undefined)?.message ?? cause}`, { cause });
  }
  if (status === 401 || status === 403) throw signedOut(`got status ${status}`);
  if (status < 200 || status > 299) throw unavailable(`got status ${status}`);
  if (result === null) throw signedOut('returned null');
  if (typeof result !== 'string')
    throw unavailable(`returned no token, but a value of type ${typeof result}`);
  const token = result.trim();
  if (BEARER_TOKEN.test(token)) return token;
  throw unavailable(`returned no token, but ${JSON.stringify(token.slice(0, QUOTED_CHARS))}`);
}
