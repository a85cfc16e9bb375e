/** A packet on its way between two machines. */
export interface Packet {
  readonly from: string;
  readonly to: string;
  /** The machine that accepted the connection, so that the packet has its listening port. */
  readonly server: string;
  readonly bytes: number;
  /** True for the first packet of a connection. */
  readonly isSyn: boolean;
}

/** Rules that drop packets. TCP retransmits a dropped packet, so it blocks its direction until the rule ends. */
export class Firewall {
  readonly #rules = new Set<(packet: Packet) => boolean>();
  readonly #onAdded: () => void;
  readonly #onRemoved: () => void;

  constructor(onAdded: () => void, onRemoved: () => void) {
    this.#onAdded = onAdded;
    this.#onRemoved = onRemoved;
  }

  /** Drops the matching packets until the returned function is called. */
  add(rule: (packet: Packet) => boolean): () => void {
    this.#rules.add(rule);
    this.#onAdded();
    return () => {
      if (this.#rules.delete(rule)) this.#onRemoved();
    };
  }

  get hasRules(): boolean {
    return this.#rules.size > 0;
  }

  drops(packet: Packet): boolean {
    return [...this.#rules].some((rule) => rule(packet));
  }
}
