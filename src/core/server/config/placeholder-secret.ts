/**
 * Carries a cluster whose secret was the text of a placeholder through a rolling upgrade. The node accepts and presents
 * that text until every other node has accepted the variable's value, and then never again.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Logger, Random, Timer, Timers } from '../../platform/ports.ts';
import type { ClientAuthenticator } from '../../transport/rpc/sasl-client.ts';
import type { NodeService } from '../node-service.ts';
import type { NodeConfig } from './config.ts';
import { secretAuthentication } from './security-settings.ts';

const CHECK_INTERVAL_MS = 1_000;

interface PlaceholderSecretOptions {
  readonly config: NodeConfig;
  /** The text of the placeholder. */
  readonly text: string;
  readonly incarnationId: string;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly random: Random;
  image(): MetadataImage;
  voterIds(): readonly number[];
  /** Opens a connection to a peer with `login`, and closes it again. */
  connect(id: number, login: ClientAuthenticator): Promise<void>;
  /** Records that the data directory no longer depends on the placeholder. */
  onRetired(): Promise<void>;
}

/** The result of presenting the secret to one process of a peer. */
interface Check {
  readonly incarnationId: string | undefined;
  readonly isAccepted: boolean;
}

const isRejection = (error: unknown): boolean => Object(error).code === 'SASL_AUTHENTICATION_FAILED';

export class PlaceholderSecret implements NodeService {
  readonly text: string;
  readonly #options: PlaceholderSecretOptions;
  readonly #logins: Readonly<Record<'secret' | 'placeholder', ClientAuthenticator>>;
  readonly #checks = new Map<number, Check>();
  /** The peers to which the next connection presents the secret instead of the placeholder. */
  readonly #getsSecret = new Set<number | string>();
  #isAccepted = true;
  #isClosed = false;
  #reported = '';
  #timer: Timer | undefined;

  constructor(options: PlaceholderSecretOptions) {
    const { config, text, random } = options;
    this.text = text;
    this.#options = options;
    this.#logins = {
      secret: secretAuthentication(config, random, config.security.clusterSecret ?? text),
      placeholder: secretAuthentication(config, random, text),
    };
  }

  /** True while callers may authenticate with the placeholder. */
  isAccepted(): boolean {
    return this.#isAccepted;
  }

  /** Returns the SASL client for a peer's id or URL. After a rejection, the next connection presents the other value. */
  loginFor(id: number | string): ClientAuthenticator {
    const { secret, placeholder } = this.#logins;
    return async (call, serves) => {
      const usesSecret = !this.#isAccepted || this.#getsSecret.has(id);
      try {
        return await (usesSecret ? secret : placeholder)(call, serves);
      } catch (error) {
        if (isRejection(error)) this.#getsSecret[usesSecret ? 'delete' : 'add'](id);
        throw error;
      }
    };
  }

  start(): void {
    void this.#checkPeers();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  async #checkPeers(): Promise<void> {
    const { config, incarnationId, image, voterIds, timers, logger, onRetired } = this.#options;
    const { nodeId } = config;
    const { brokers } = image();
    // Only metadata that includes this process is known to list every broker.
    if (brokers.get(nodeId)?.incarnationId === incarnationId) {
      const peers = [...new Set([...brokers.keys(), ...voterIds()])].filter((id) => id !== nodeId);
      const accepted = await Promise.all(
        peers.map((id) => this.#accepts(id, brokers.get(id)?.incarnationId)),
      );
      const nodes = peers.filter((_, i) => !accepted[i]).sort((a, b) => a - b);
      if (this.#isClosed) return;
      if (nodes.length === 0) {
        this.#isAccepted = false;
        logger.info({}, 'Every node has the cluster secret, so its placeholder is no longer accepted');
        return onRetired();
      }
      if (nodes.join() !== this.#reported)
        logger.warn(
          { nodes, configKey: 'security.clusterSecret' },
          'The placeholder of the cluster secret is accepted until these nodes are upgraded and have its variable',
        );
      this.#reported = nodes.join();
    }
    if (!this.#isClosed) this.#timer = timers.set(CHECK_INTERVAL_MS, () => void this.#checkPeers());
  }

  /** Asks each process of a peer only once, because it logs and counts every failed authentication. */
  async #accepts(id: number, incarnationId: string | undefined): Promise<boolean> {
    const known = this.#checks.get(id);
    if (known && known.incarnationId === incarnationId) return known.isAccepted;
    let isAccepted: boolean | undefined;
    const observed: ClientAuthenticator = (call, serves) =>
      this.#logins.secret(call, serves).catch((error: unknown) => {
        if (isRejection(error)) isAccepted = false;
        throw error;
      });
    await this.#options.connect(id, observed).then(
      () => {
        isAccepted = true;
        this.#getsSecret.add(id);
      },
      // An unreachable peer is asked again.
      () => {},
    );
    if (isAccepted !== undefined) this.#checks.set(id, { incarnationId, isAccepted });
    return isAccepted ?? false;
  }
}
