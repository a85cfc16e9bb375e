/** A predicate that selects network links. */
export type Links = (from: number, to: number) => boolean;

export interface Message {
  readonly from: number;
  readonly to: number;
  readonly arrive: () => void;
  /** Reports to the sender that its request failed. */
  readonly fail: () => void;
}

/** Guards against endless message loops. No valid step comes near this limit. */
const DELIVERIES_MAX = 1000;

/** The messages between the nodes of a scenario, in the order in which they were sent. */
export class Network {
  #inFlight: Message[] = [];
  #cuts: Links[] = [];

  /** Queues a message. If its link is down, fails the message immediately and returns false. */
  post(message: Message): boolean {
    const isCut = this.#cuts.some((links) => links(message.from, message.to));
    if (isCut) message.fail();
    else this.#inFlight.push(message);
    return !isCut;
  }

  deliver(links: Links): void {
    for (const message of this.#take(links)) message.arrive();
  }

  drop(links: Links): void {
    for (const message of this.#take(links)) message.fail();
  }

  #take(links: Links): Message[] {
    const taken = this.#inFlight.filter(({ from, to }) => links(from, to));
    if (taken.length === 0) throw new Error('no such message is in flight');
    this.#inFlight = this.#inFlight.filter((message) => !taken.includes(message));
    return taken;
  }

  /** Delivers all messages, including any sent as a result. */
  deliverAll(isEnough = () => false): void {
    for (let count = 0; this.#inFlight.length > 0 && !isEnough(); count++) {
      if (count > DELIVERIES_MAX) throw new Error('the messages never come to an end');
      this.#inFlight.shift()?.arrive();
    }
  }

  get isQuiet(): boolean {
    return this.#inFlight.length === 0;
  }

  /** Drops in-flight and future messages on these links. */
  cut(links: Links): void {
    this.#cuts.push(links);
    if (this.#inFlight.some(({ from, to }) => links(from, to))) this.drop(links);
  }

  heal(): void {
    if (this.#cuts.length === 0) throw new Error('no link is cut');
    this.#cuts = [];
  }
}
