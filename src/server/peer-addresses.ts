/** The sources of a peer's address. Each returns undefined when it has none. */
export interface Whereabouts {
  /**
   * The address in this node's config. A voter must be found before any metadata is known, and a whole
   * cluster may move at once.
   */
  configured(id: number): string | undefined;
  /** The address in the last voter set of the log, which is known before any metadata is. */
  voting(id: number): string | undefined;
  /** The address in the metadata, which the peer registered when it last started. */
  registered(id: number): string | undefined;
}

interface Peer {
  readonly url: string;
  /** The address at which this process last reached it. */
  readonly foundAt: string | undefined;
  /** The newest address that the peer had reported by then. */
  readonly saidAt: string | undefined;
}

interface Announcement {
  readonly url: string;
  /** The address that it was registered with then. A different registration is newer than this. */
  readonly registered: string | undefined;
}

/**
 * Chooses the address at which a peer is called. A node may have moved to another host while the configs of
 * other nodes still name the old one. The first address that answers is used until it no longer answers.
 */
export class PeerAddresses {
  readonly #whereabouts: Whereabouts;
  readonly #peers = new Map<number, Peer>();
  readonly #announced = new Map<number, Announcement>();
  readonly #told = new Map<number, string>();

  constructor(whereabouts: Whereabouts) {
    this.#whereabouts = whereabouts;
  }

  /** The address at which to call the peer now; undefined when no source has one. */
  urlOf(id: number): string | undefined {
    const peer = this.#peers.get(id);
    // This is the usual case, and the fast one, as every call passes here.
    if (peer && this.#whereabouts.configured(id) === peer.url) return peer.url;
    const candidates = this.#candidates(id);
    if (peer && candidates.includes(peer.url)) return peer.url;
    const [url] = candidates;
    if (url !== undefined) this.#goTo(id, url);
    return url;
  }

  /** Takes in an address that the peer itself reported. */
  announced(id: number, url: string): void {
    this.#announced.set(id, { url, registered: this.#whereabouts.registered(id) });
  }

  /** Takes in an address from another peer's log, which may be newer or older than this node's. */
  told(id: number, url: string): void {
    this.#told.set(id, url);
  }

  /** Notes that the peer answered at this address. Returns true when it had been at another one before. */
  found(id: number, url: string): boolean {
    const before = this.#peers.get(id)?.foundAt;
    this.#peers.set(id, { url, foundAt: url, saidAt: this.#newest(id) });
    return before !== undefined && before !== url;
  }

  /** Notes that the peer could not be reached at this address, so that the next one is tried. */
  missed(id: number, url: string): void {
    if (this.#peers.get(id)?.url !== url) return;
    const candidates = this.#candidates(id);
    this.#goTo(id, candidates[(candidates.indexOf(url) + 1) % candidates.length] ?? url);
  }

  /**
   * True when a refused connection at this address proves that the peer's process is gone. It proves nothing
   * when the peer may be at another address.
   */
  isHome(id: number, url: string): boolean {
    const newest = this.#newest(id);
    if (newest === undefined || newest === url) return true;
    const peer = this.#peers.get(id);
    return peer?.foundAt === url && peer.saidAt === newest;
  }

  #goTo(id: number, url: string): void {
    this.#peers.set(id, { foundAt: undefined, saidAt: undefined, ...this.#peers.get(id), url });
  }

  /** The address that the peer itself last reported. */
  #newest(id: number): string | undefined {
    const registered = this.#whereabouts.registered(id);
    const announced = this.#announced.get(id);
    return announced?.registered === registered ? announced?.url : (registered ?? announced?.url);
  }

  #candidates(id: number): string[] {
    const { configured, voting } = this.#whereabouts;
    const all = [configured(id), this.#newest(id), voting(id), this.#told.get(id)];
    return [...new Set(all)].filter((url) => url !== undefined);
  }
}
