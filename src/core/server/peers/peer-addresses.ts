/** The sources of a peer's address. Each returns undefined when it has none. */
export interface AddressSources {
  /**
   * Returns the peer's address in this node's config. It is needed before any metadata is loaded, and after a
   * whole cluster moves.
   */
  configured(id: number): string | undefined;
  /**
   * Returns the peer's address in the latest Raft voter set, which is available before any metadata is
   * applied.
   */
  voting(id: number): string | undefined;
  /** Returns the address that the peer registered in the cluster metadata when it last started. */
  registered(id: number): string | undefined;
}

interface Peer {
  readonly url: string;
  /** The address at which this process last reached the peer. */
  readonly reachedUrl: string | undefined;
  /** The peer's latest self-reported address at the time it was last reached. */
  readonly reportedUrl: string | undefined;
}

interface Announcement {
  readonly url: string;
  /**
   * The peer's registered address at the time it announced `url`. If the registered address changes later, it
   * supersedes `url`.
   */
  readonly registered: string | undefined;
}

/**
 * Chooses the address at which to connect to each peer. A node may have moved while other nodes' configs
 * still list its old address. The first address that works is used until it fails.
 */
export class PeerAddresses {
  readonly #sources: AddressSources;
  readonly #peers = new Map<number, Peer>();
  readonly #announced = new Map<number, Announcement>();
  readonly #reported = new Map<number, string>();

  constructor(sources: AddressSources) {
    this.#sources = sources;
  }

  /** The address at which to call the peer now; undefined when no source has one. */
  urlOf(id: number): string | undefined {
    const peer = this.#peers.get(id);
    // Usually the peer is still at its configured address. Skip building the candidate list in that case,
    // because this method runs for every request to a peer.
    if (peer && this.#sources.configured(id) === peer.url) return peer.url;
    const candidates = this.#candidates(id);
    if (peer && candidates.includes(peer.url)) return peer.url;
    const [url] = candidates;
    if (url !== undefined) this.#goTo(id, url);
    return url;
  }

  /** Records an address that the peer itself announced. */
  announced(id: number, url: string): void {
    this.#announced.set(id, { url, registered: this.#sources.registered(id) });
  }

  /**
   * Records a peer's address as found in another node's metadata log, which may be newer or older than this
   * node's log.
   */
  reported(id: number, url: string): void {
    this.#reported.set(id, url);
  }

  /** Records a successful connection. Returns true if the peer was previously reached at a different address. */
  found(id: number, url: string): boolean {
    const before = this.#peers.get(id)?.reachedUrl;
    this.#peers.set(id, { url, reachedUrl: url, reportedUrl: this.#newest(id) });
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
  isCurrentAddress(id: number, url: string): boolean {
    const newest = this.#newest(id);
    if (newest === undefined || newest === url) return true;
    const peer = this.#peers.get(id);
    return peer?.reachedUrl === url && peer.reportedUrl === newest;
  }

  #goTo(id: number, url: string): void {
    this.#peers.set(id, { reachedUrl: undefined, reportedUrl: undefined, ...this.#peers.get(id), url });
  }

  /** The address that the peer itself last reported. */
  #newest(id: number): string | undefined {
    const registered = this.#sources.registered(id);
    const announced = this.#announced.get(id);
    return announced?.registered === registered ? announced?.url : (registered ?? announced?.url);
  }

  #candidates(id: number): string[] {
    const { configured, voting } = this.#sources;
    const all = [configured(id), this.#newest(id), voting(id), this.#reported.get(id)];
    return [...new Set(all)].filter((url) => url !== undefined);
  }
}
