/** Opens connections to the primary among the hosts of a URL. It changes no setting of their sessions. */

import type { Client, ClientConfig } from 'pg';
import { asError } from '../../core/platform/as-error.ts';
import { environment } from '../../core/platform/process/environment.ts';
import { checkPeer } from '../../core/platform/process/peers.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { peerImportError } from '../runtime/errors.ts';
import { hostsOf } from './hosts.ts';
import { type PasswordSettings, passwordReaderOf } from './password.ts';
import { faultOf, reasonOf, stateOf } from './sql-states.ts';
import { connectionsFor } from './ssl-modes.ts';

const CONNECT_TIMEOUT_MS = 10_000;
/** A host that has not responded after this time keeps its chance, but the next host is tried too. */
const NEXT_HOST_DELAY_MS = 500;
/** A standby rejects every query with this state if the role's default isolation level is serializable. */
const FEATURE_NOT_SUPPORTED = '0A000';

export interface ConnectionSettings extends PasswordSettings {
  readonly url: string;
}

interface Host {
  /** The transports (TLS or plaintext) that `sslmode` allows. The one that connected last is first. */
  transports: readonly ClientConfig[];
  /** The host and port, once the driver has parsed them. */
  address?: string;
}

export class ClientFactory {
  readonly #Client: typeof Client;
  readonly #readPassword: ReturnType<typeof passwordReaderOf>;
  readonly #hasChoice: boolean;
  readonly #requiresReadWrite: boolean;
  readonly #isNamedByUrl: boolean;
  /** The host that connected last is first. */
  #hosts: readonly Host[];

  /** @throws SetupError `INVALID_CONFIG` */
  constructor(client: typeof Client, settings: ConnectionSettings) {
    const { urls, requiresReadWrite } = hostsOf(settings.url, environment());
    this.#Client = client;
    this.#readPassword = passwordReaderOf(settings);
    this.#hosts = urls.map((url) => ({ transports: connectionsFor(url, environment()) }));
    this.#hasChoice = urls.length > 1;
    this.#requiresReadWrite = requiresReadWrite;
    this.#isNamedByUrl = /[?&]application_name=[^&]/.test(settings.url);
  }

  /**
   * Returns the `application_name` that the caller should set, unless the URL has one. It is no startup
   * parameter, because PgBouncer would leave it on the server connection for clients that have no name.
   */
  applicationName(name: string): string | undefined {
    return this.#isNamedByUrl ? undefined : name;
  }

  /** Makes all later connections use the host that connected last. */
  pin(): void {
    this.#hosts = this.#hosts.slice(0, 1);
  }

  /** Returns a connected client. `signal` only cancels the attempt; `disconnect` closes the client. */
  async connect(config: ClientConfig, signal: AbortSignal): Promise<Client> {
    signal.throwIfAborted();
    const hosts = this.#hosts;
    const attempts: Promise<unknown>[] = [];
    const failures: unknown[] = [];
    const racing = new AbortController();
    const stop = (): void => racing.abort();
    let winner: Client | undefined;
    signal.addEventListener('abort', stop);
    for (const [index, host] of hosts.entries()) {
      if (racing.signal.aborted) break;
      const attempt = this.#connectTo(host, config, racing.signal).then(
        (client) => {
          if (racing.signal.aborted) return disconnect(client);
          winner = client;
          if (this.#hosts.includes(host)) this.#hosts = toFront(host, this.#hosts);
          stop();
        },
        (error: unknown) => {
          failures[index] = error;
        },
      );
      attempts.push(attempt);
      await atMost(nodeTimers, NEXT_HOST_DELAY_MS, attempt);
    }
    await Promise.all(attempts);
    signal.removeEventListener('abort', stop);
    if (winner && signal.aborted) disconnect(winner);
    signal.throwIfAborted();
    if (winner) return winner;
    // An error that needs an operator counts only if no other host can become the primary.
    if (!this.#hasChoice || failures.every((error) => faultOf(error) !== 'again')) throw failures[0];
    const reasons = hosts.map(({ address = 'a host' }, index) => `${address}: ${reasonOf(failures[index])}`);
    throw new Error(`no host of url is an available primary: ${reasons.join('; ')}`);
  }

  /** Connects with the first transport that the server accepts. */
  async #connectTo(host: Host, config: ClientConfig, signal: AbortSignal): Promise<Client> {
    const failures: unknown[] = [];
    for (const transport of host.transports) {
      try {
        const client = await this.#open(host, { ...transport, ...config }, signal);
        host.transports = toFront(transport, host.transports);
        return client;
      } catch (error) {
        // Only a permanent error falls back to the next transport. The caller retries after a transient one.
        if (faultOf(error) === 'again') throw error;
        failures.push(error);
      }
    }
    // Prefer a specific error, such as a wrong password, over one saying that a transport is not allowed.
    throw (
      failures.find((error) => !/does not support SSL|pg_hba/.test(asError(error).message)) ?? failures.at(-1)
    );
  }

  async #open(target: Host, config: ClientConfig, signal: AbortSignal): Promise<Client> {
    signal.throwIfAborted();
    // An unhandled 'error' event would crash the process. The current or next query fails too.
    const client = new this.#Client(config).on('error', () => {});
    const { host, port, user = '' } = client;
    target.address = `${host.includes(':') ? `[${host}]` : host}:${port}`;
    const readPassword = this.#readPassword;
    let hasReadPassword = false;
    // As an option of the constructor, the function would be replaced by the password of the URL.
    if (readPassword)
      Object.assign(client, {
        password: () => {
          hasReadPassword = true;
          return readPassword({ host, port, user });
        },
      });
    const giveUp = (): void =>
      void client.connection.stream.destroy(new Error(`no connection within ${CONNECT_TIMEOUT_MS} ms`));
    const timer = nodeTimers.set(CONNECT_TIMEOUT_MS, giveUp);
    signal.addEventListener('abort', giveUp);
    try {
      await client.connect();
      if (this.#hasChoice) await this.#checkPrimary(client);
      return client;
    } catch (error) {
      disconnect(client);
      // During a rotation, either the server or the reader has the new password first.
      if (hasReadPassword && stateOf(error)?.startsWith('28'))
        throw new Error(`${reasonOf(error)}; the next connection reads the password again`);
      throw error;
    } finally {
      nodeTimers.clear(timer);
      signal.removeEventListener('abort', giveUp);
    }
  }

  async #checkPrimary(client: Client): Promise<void> {
    const state = await client
      .query(`SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN 'a standby'
        WHEN pg_catalog.current_setting('transaction_read_only')::boolean THEN 'read-only' END AS state`)
      .then(
        ({ rows }): string | null => rows[0].state,
        (error: unknown) => (stateOf(error) === FEATURE_NOT_SUPPORTED ? 'a standby' : Promise.reject(error)),
      );
    if (state === 'a standby' || (state !== null && this.#requiresReadWrite))
      throw new Error(`the server is ${state}`);
  }
}

/** Closes a client at once, even if its server does not respond. */
export function disconnect(client: Client): void {
  client.end().catch(() => {});
  client.connection.stream.destroy();
}

/** The process id that the server announced. A pooler, and some proxies, announce another than the backend's. */
export const announcedPidOf = (client: Client): number =>
  (client as Client & { processID: number }).processID;

const toFront = <T>(first: T, all: readonly T[]): T[] => [first, ...all.filter((other) => other !== first)];

/** @throws SetupError `MISSING_PACKAGE` if the package is not installed */
export async function loadPg() {
  checkPeer('pg');
  try {
    return await import('pg');
  } catch (cause) {
    throw peerImportError('pg', cause);
  }
}
