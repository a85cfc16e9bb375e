import type { Connection, Restriction } from '../../platform/ports.ts';
import type { ConnectionLimits } from './connection-limiter.ts';

type SizeLimit = 'requestBytesMax' | 'bytesBeforeLoginMax';

interface RequestSizesOptions {
  readonly connection: Connection;
  readonly limits: Pick<ConnectionLimits, SizeLimit>;
  readonly mustAuthenticate: boolean;
  readonly onExceeded: (limit: SizeLimit) => void;
}

/**
 * Limits the size of each request, and the total bytes received before authentication. The current limit is
 * passed to the connection, which rejects an oversized message by its declared size before buffering it.
 */
export class RequestSizes {
  readonly #options: RequestSizesOptions;
  /** The bytes that the caller may still send before it authenticates. */
  #bytesLeft: number;
  #restriction: Restriction | undefined;

  constructor(options: RequestSizesOptions) {
    this.#options = options;
    const { mustAuthenticate, limits } = options;
    this.#bytesLeft = mustAuthenticate ? limits.bytesBeforeLoginMax : Number.POSITIVE_INFINITY;
    this.#apply();
  }

  get awaitsAuthentication(): boolean {
    return this.#bytesLeft !== Number.POSITIVE_INFINITY;
  }

  authenticated(): void {
    this.#bytesLeft = Number.POSITIVE_INFINITY;
    this.#apply();
  }

  /** Sets the lower limit of an end user. It applies once the caller no longer has to authenticate. */
  restrict(restriction: Restriction | undefined): void {
    this.#restriction = restriction;
    this.#apply();
  }

  /** Counts a message that has arrived. Returns false, and closes the connection, if it was too large. */
  admit(bytes: number): boolean {
    if (!this.awaitsAuthentication) return true;
    if (bytes > this.#bytesLeft) {
      this.#options.connection.close(this.#exceeded('bytesBeforeLoginMax'));
      return false;
    }
    this.#bytesLeft -= bytes;
    this.#apply();
    return true;
  }

  #apply(): void {
    const { connection, limits } = this.#options;
    const restriction = this.awaitsAuthentication ? undefined : this.#restriction;
    if (restriction && restriction.messageBytesMax < limits.requestBytesMax) {
      const onExceeded = () =>
        `the request exceeds the server's ${restriction.onOversized()}: send less at a time`;
      connection.limitMessages?.({ bytesMax: restriction.messageBytesMax, mayDrain: true, onExceeded });
      return;
    }
    const limit = this.#bytesLeft < limits.requestBytesMax ? 'bytesBeforeLoginMax' : 'requestBytesMax';
    connection.limitMessages?.({
      bytesMax: Math.min(this.#bytesLeft, limits.requestBytesMax),
      mayDrain: !this.awaitsAuthentication,
      onExceeded: () => this.#exceeded(limit),
    });
  }

  #exceeded(limit: SizeLimit): string {
    const { limits, onExceeded } = this.#options;
    onExceeded(limit);
    const remedy = limit === 'requestBytesMax' ? 'send less at a time, or raise it' : 'authenticate first';
    return `the request exceeds the server's limits.${limit} (${limits[limit]} bytes): ${remedy}`;
  }
}
