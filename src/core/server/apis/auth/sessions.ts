/** Keeps the sessions of a node's users, and ends each with its credential. */

import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter, Timers } from '../../../platform/ports.ts';
import { endOf, hasSameCredentials, lastEndSequence } from '../../../security/credentials.ts';
import { NODE, type Principal, principalText } from '../../../security/principal.ts';
import { BROKER_METRICS } from '../metrics.ts';
import type { RequestContext } from '../request-context.ts';

type Caller = RequestContext['caller'];

export interface Login {
  readonly principal: Principal;
  /** A SASL mechanism, or `CERTIFICATE`. */
  readonly mechanism: string;
  readonly clientId: string | null;
  /** A monotonic time, or infinity. */
  readonly expiresAtMs: number;
}

export interface Session extends Login {
  readonly startedAtMs: number;
  readonly knownEndSequence: number;
}

interface SessionsOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  image(): MetadataImage;
  onEnded(caller: Caller, session: Session, reason: string): void;
}

/** Kafka's name for authentication by a client certificate. */
export const CERTIFICATE = 'SSL';
export const ISOLATED = 'the node has no contact with the metadata quorum; use another node';
const EXPIRED = 'the SASL session has expired';
/** A user who has replaced their own password must still receive the response. No request starts in this time. */
const CLOSE_DELAY_MS = 500;
/** `iat` has whole seconds, so a token that the client fetched any sooner could count as revoked. */
const TOKEN_CLOSE_DELAY_MS = 1_000;

export class Sessions {
  readonly #options: SessionsOptions;
  readonly #sessions = new WeakMap<Caller, Session>();
  /** The open connections and HTTP requests of users. */
  readonly #watched = new Set<Caller>();
  readonly #endReasons = new WeakMap<Caller, string>();
  #isIsolated = false;

  constructor(options: SessionsOptions) {
    this.#options = options;
  }

  of(caller: Caller): Session | undefined {
    return this.#sessions.get(caller);
  }

  *open(): Generator<[Caller, Session]> {
    for (const caller of this.#watched)
      if (!this.#endReasons.has(caller)) yield [caller, this.#sessions.get(caller) as Session];
  }

  /** Begins or renews a session. */
  begin(caller: Caller, login: Login): void {
    const { clock, image } = this.#options;
    const startedAtMs = this.of(caller)?.startedAtMs ?? clock.wallMs();
    this.#sessions.set(caller, {
      ...login,
      startedAtMs,
      knownEndSequence: lastEndSequence(image(), login.principal),
    });
    // HTTP requests have no connection id, and not all of them report their end.
    if (caller.connectionId > 0) this.watch(caller);
  }

  /** Closes the caller when its credential ends. It is kept in memory until it closes. */
  watch(caller: Caller): void {
    const session = this.of(caller);
    if (!session || session.principal.type === NODE || this.#watched.has(caller)) return;
    this.#watched.add(caller);
    caller.onClose(() => this.#watched.delete(caller));
  }

  /** Returns why the caller's session has ended, checking its credential now. */
  endReasonOf(caller: Caller): string | undefined {
    const session = this.of(caller);
    if (!session) return undefined;
    return (
      this.#endReasons.get(caller) ??
      endOf(this.#options.image(), session.principal, session.knownEndSequence) ??
      (this.#isIsolated ? ISOLATED : undefined)
    );
  }

  /**
   * Returns true if the caller must not be served, and is being closed. As in Kafka, an expiry is noticed only here.
   *
   * @param isDiagnostic True for a request that an operator needs while the quorum is lost
   */
  closeIfEnded({ caller, clientId }: RequestContext, isDiagnostic = false): boolean {
    const session = this.of(caller);
    if (session === undefined || session.principal.type === NODE) return false;
    if (this.#endReasons.has(caller)) return true;
    const { clock, logger, meter = silentMeter } = this.#options;
    const isExpired = clock.monotonicMs() >= session.expiresAtMs;
    if (isExpired) {
      const { type, name } = session.principal;
      logger.info({ type, name, clientId, remote: caller.remote }, 'A SASL session has expired');
      meter.counter(BROKER_METRICS.expiredSessions).add();
    } else if (!this.#isIsolated || isDiagnostic) return false;
    const reason = isExpired ? EXPIRED : ISOLATED;
    this.#end(caller, session, reason);
    caller.close(reason);
    return true;
  }

  onApplied(before: MetadataImage, after: MetadataImage): void {
    if (!hasSameCredentials(before, after))
      this.#sweep(({ principal, knownEndSequence }) => endOf(after, principal, knownEndSequence));
  }

  /** An isolated node would not learn of a removal, but may still reach the leaders of partitions. */
  setIsolated(isIsolated: boolean): void {
    this.#isIsolated = isIsolated;
    if (isIsolated) this.#sweep(() => ISOLATED);
  }

  #sweep(reasonOf: (session: Session) => string | undefined): void {
    for (const [caller, session] of this.open()) {
      const reason = reasonOf(session);
      if (reason === undefined) continue;
      this.#end(caller, session, reason);
      const delayMs = session.principal.credential?.kind === 'token' ? TOKEN_CLOSE_DELAY_MS : CLOSE_DELAY_MS;
      if (caller.connectionId === 0) caller.close(reason);
      else this.#options.timers.set(delayMs, () => caller.close(reason));
    }
  }

  #end(caller: Caller, session: Session, reason: string): void {
    const { logger, meter = silentMeter, onEnded } = this.#options;
    this.#endReasons.set(caller, reason);
    onEnded(caller, session, reason);
    if (reason === EXPIRED) return;
    meter.counter(BROKER_METRICS.revokedSessions, reason === ISOLATED ? 'isolated' : 'revoked').add();
    logger.debug(
      { principal: principalText(session.principal), remote: caller.remote, reason },
      'Ended a session',
    );
  }
}
