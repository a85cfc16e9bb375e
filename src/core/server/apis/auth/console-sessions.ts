/** Issues and verifies the credentials of console sessions. The controller stores them. */

import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import type { ScramCredentialImage } from '../../../cluster/metadata/sections/scram-credentials.ts';
import { nodeDigests } from '../../../platform/crypto/digests.ts';
import type { Clock, Random } from '../../../platform/ports.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import {
  bytesOf,
  isEqual,
  type ScramCredential,
  scramCredential,
  textOf,
} from '../../../protocol/access/scram.ts';
import type { RequestOf } from '../../../protocol/api.ts';
import { uuidFrom } from '../../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import { type AlterConsoleSessions, sessionPassword } from '../../../protocol/messages/console-sessions.ts';
import { consolePrincipal, lastEndSequence } from '../../../security/credentials.ts';
import { type Authenticated, AuthenticationError } from '../../../security/mechanisms.ts';
import { type Principal, principalText, typeAt, USER } from '../../../security/principal.ts';
import type { TokenCheck } from '../../../security/tokens.ts';

export const CONSOLE_SESSION_LIFETIME_MS = 12 * 3_600_000;

const USERNAME = /\$session\$[\w-]{22}/;
/** The first message of SCRAM and of PLAIN begins with the user name. */
const USERNAME_WITHIN_BYTES = 64;
/** A random password cannot be guessed, so hashing it slowly gains nothing. */
const ITERATIONS = 1;
/** Each session is a change of the metadata, and needs no permission. */
export const SESSIONS_PER_MINUTE_MAX = 30;

export interface ConsoleSessionsOptions {
  readonly consoleSessionLifetimeMs?: number | undefined;
  readonly tokens?: TokenCheck | undefined;
  readonly random: Random;
  readonly clock: Clock;
  image(): MetadataImage;
  /** Resolves once this node has applied all committed metadata. */
  confirmMetadata?(): Promise<void>;
}

/** The session may be valid, so the client should try again. */
export class SessionUncheckedError extends KafkaError {
  constructor() {
    super('BROKER_NOT_AVAILABLE', 'this node cannot confirm the console session with the controller');
  }
}
registerTwin('SessionUncheckedError', SessionUncheckedError);

type NewSession = NonNullable<RequestOf<typeof AlterConsoleSessions>['added']>;

interface Origin {
  /** The password with which the user authenticated. */
  readonly used?: ScramCredentialImage | undefined;
  /** The wall-clock time at which the user's token expires. */
  readonly untilMs?: number | undefined;
}

export class ConsoleSessions {
  readonly #options: ConsoleSessionsOptions;
  /** The sessions that each principal has requested in the current minute. */
  #recent = { minute: 0, counts: new Map<string, number>() };

  constructor(options: ConsoleSessionsOptions) {
    this.#options = options;
  }

  /** Returns a new session, which is valid once it is stored. @throws KafkaError */
  issue(
    principal: Principal,
    { used, untilMs = Number.POSITIVE_INFINITY }: Origin = {},
  ): { readonly session: NewSession; readonly seed: Uint8Array; readonly password: string } {
    const { random, clock, image, consoleSessionLifetimeMs = CONSOLE_SESSION_LIFETIME_MS } = this.#options;
    requireLevel(image(), FEATURE_LEVEL.sessions, 'console sessions require');
    this.#count(principalText(principal));
    const username = `$session$${uuidFrom(random.bytes(16))}`;
    const seed = random.bytes(32);
    const password = sessionPassword(nodeDigests, seed, used?.serverKey);
    const keys = scramCredential(nodeDigests, 'sha256', password, bytesOf(username), ITERATIONS);
    const createdAtMs = Math.floor(clock.wallMs());
    const session = {
      username,
      principal: principalText(principal),
      groups: [...(principal.groups ?? [])],
      password: used
        ? { mechanism: used.mechanism, id: used.passwordId ?? 0, storedKey: used.storedKey }
        : null,
      knownEndMs: lastEndSequence(image(), principal),
      createdAtMs,
      expiresAtMs: Math.min(Math.floor(untilMs), createdAtMs + consoleSessionLifetimeMs),
      storedKey: keys.storedKey,
      serverKey: keys.serverKey,
    };
    return { session, seed, password };
  }

  #count(principal: string): void {
    const minute = Math.floor(this.#options.clock.monotonicMs() / 60_000);
    if (minute !== this.#recent.minute) this.#recent = { minute, counts: new Map() };
    const count = this.#recent.counts.get(principal) ?? 0;
    if (count >= SESSIONS_PER_MINUTE_MAX)
      throw new KafkaError(
        'POLICY_VIOLATION',
        `${principal} has logged in ${count} times in a minute; try again later`,
      );
    this.#recent.counts.set(principal, count + 1);
  }

  /**
   * Waits for the metadata if a SASL message names an unknown session, which another node may have just issued.
   * @throws SessionUncheckedError
   */
  catchUpFor(message: Uint8Array): Promise<void> | undefined {
    const [username] = USERNAME.exec(textOf(message.subarray(0, USERNAME_WITHIN_BYTES))) ?? [];
    if (username === undefined || this.#options.image().consoleSessions.has(username)) return undefined;
    return this.#options.confirmMetadata?.().catch(() => Promise.reject(new SessionUncheckedError()));
  }

  /** Returns the SCRAM-SHA-256 credential of a session. */
  credentialOf(username: string): ScramCredential | undefined {
    const session = this.#options.image().consoleSessions.get(username);
    return session && { ...session, salt: bytesOf(username), iterations: ITERATIONS };
  }

  /** Adds the principal and the expiry to the result of an exchange that verified a session. @throws AuthenticationError */
  resolve(authenticated: Authenticated): Authenticated {
    const { image, clock, tokens } = this.#options;
    const { user, storedKey } = authenticated;
    const session = image().consoleSessions.get(user);
    if (!session || !storedKey || !isEqual(session.storedKey, storedKey)) return authenticated;
    const principal = consolePrincipal(session);
    if (session.expiresAtMs <= clock.wallMs())
      throw new AuthenticationError(principal.name, 'the console session has expired');
    const hasIssuer = tokens?.issuers.some(
      ({ name, endUsersOnly }) => typeAt(USER, name) === principal.type && !endUsersOnly,
    );
    if (!session.password && !hasIssuer)
      throw new AuthenticationError(principal.name, 'the issuer of the console session is no longer trusted');
    return { ...authenticated, user: principal.name, principal, untilMs: session.expiresAtMs };
  }
}
