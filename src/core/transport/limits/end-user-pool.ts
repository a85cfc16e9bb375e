/** What the end users of one server share: its connections, and the queues in which they wait for their rates. */

import type { Clock, Timers } from '../../platform/ports.ts';
import type { Delay, EndUserLimiter } from '../../security/end-user-limiter.ts';
import type { Principal } from '../../security/principal.ts';
import { Groups } from './groups.ts';

/** How a server tells end users from services. */
export interface EndUserRules {
  readonly limiter: EndUserLimiter;
  /** Whether the cluster has ACLs for end users. */
  exist(): boolean;
  /** Returns the name under which a client is limited, or undefined for a service. */
  userOf(client: { readonly principal: Principal; readonly remote: string }): string | undefined;
  /** Returns the principal that the token in a SASL message names, without verifying it. */
  principalIn(saslMessage: Uint8Array): Principal | undefined;
}

interface EndUserPoolOptions {
  readonly rules: EndUserRules;
  readonly clock: Clock;
  readonly timers: Timers;
  connectionsMax(): number;
}

export type EndUserConnectionLimit = 'endUserConnectionsMax' | 'endUsersConnectionsPercentMax';

export type Admission = 'free' | 'turn' | 'wait';

/** Resumes a waiting connection. */
type Resume = () => void;

/** A user over its own rate is served in bursts this far apart, rather than with a timer for each request. */
const OWN_WAIT_MS_MIN = 50;
const RESUMED_PER_TURN = 16;

export class EndUserPool {
  readonly rules: EndUserRules;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly #connectionsMax: () => number;
  /** For each connection, the function that evicts it. */
  readonly #connections = new Groups<() => void>();
  /** The waiting connections of each user, which take turns. Each such user has a timer, or is in `#queues`. */
  readonly #waiting = new Map<string, Set<Resume>>();
  /** The users who wait for the shared limit, by rank. They take turns, however many connections they have. */
  readonly #queues = new Map<number, Set<string>>();
  /** The connection that is being resumed, until it starts a request. */
  #turn: Resume | undefined;

  constructor({ rules, clock, timers, connectionsMax }: EndUserPoolOptions) {
    this.rules = rules;
    this.clock = clock;
    this.timers = timers;
    this.#connectionsMax = connectionsMax;
  }

  /**
   * Counts a connection. Returns the function that releases it, or the limit that it would exceed. If end users
   * have all their connections, the user with the most loses one, so that a few accounts cannot lock out the rest.
   */
  connect(user: string, close: (reason: string) => void): (() => void) | EndUserConnectionLimit {
    const { limiter } = this.rules;
    const { endUserConnectionsMax, endUsersConnectionsPercentMax: percent } = limiter.limits;
    const connections = this.#connections;
    const own = connections.sizeOf(user);
    if (own >= endUserConnectionsMax) return 'endUserConnectionsMax';
    if (connections.size >= Math.max(1, Math.floor((this.#connectionsMax() * percent) / 100))) {
      if (connections.largestSize <= own + 1) return 'endUsersConnectionsPercentMax';
      connections.oldestOfLargest?.();
    }
    const release = () => connections.delete(user, evict);
    const evict = () => {
      release();
      close(`exceeded the server's ${limiter.report(user, 'endUsersConnectionsPercentMax')}`);
    };
    connections.add(user, evict);
    return release;
  }

  /**
   * Returns whether a request of the user may start. If it must wait, `resume` is called when it is worth asking
   * again. A request whose turn has come must start at once, or it loses its place.
   */
  admit(user: string, resume: Resume): Admission {
    if (this.#turn === resume) {
      this.#turn = undefined;
      return 'turn';
    }
    const { limiter } = this.rules;
    // A new request must not overtake those of its user or its rank.
    const isBehind = this.#waiting.has(user) || this.#queues.has(limiter.rankOf(user));
    if (!isBehind && limiter.delayOf(user) === undefined) return 'free';
    this.#wait(user, resume);
    return 'wait';
  }

  /** Like `admit`, for reading from one of the user's connections. The shared limit stops only heavy users. */
  mayRead(user: string, resume: Resume): boolean {
    const delay = this.rules.limiter.delayOf(user);
    if (delay === undefined || delay.isLightUser) return true;
    this.#wait(user, resume);
    return false;
  }

  #wait(user: string, resume: Resume): void {
    const known = this.#waiting.get(user);
    this.#waiting.set(user, (known ?? new Set<Resume>()).add(resume));
    if (!known) this.#schedule(user);
  }

  #schedule(user: string): void {
    const { limiter } = this.rules;
    const delay = limiter.delayOf(user);
    if (delay) limiter.report(user, delay.limit);
    if (delay && !isShared(delay)) {
      this.timers.set(Math.max(delay.waitMs, OWN_WAIT_MS_MIN), () => this.#schedule(user));
      return;
    }
    const rank = limiter.rankOf(user);
    const known = this.#queues.get(rank);
    const queue = (known ?? new Set<string>()).add(user);
    this.#queues.set(rank, queue);
    if (!known) this.timers.soon(() => this.#serve(rank, queue));
  }

  #serve(rank: number, queue: Set<string>): void {
    const { limiter } = this.rules;
    const again = () => this.#serve(rank, queue);
    let turns = 0;
    for (const user of queue) {
      if (turns++ === RESUMED_PER_TURN) {
        this.timers.soon(again);
        return;
      }
      const delay = limiter.delayOf(user);
      if (delay && isShared(delay) && limiter.rankOf(user) === rank) {
        this.timers.set(delay.waitMs, again);
        return;
      }
      queue.delete(user);
      const waiting = this.#waiting.get(user) ?? new Set();
      if (!delay) this.#giveTurn(waiting);
      if (waiting.size > 0) this.#schedule(user);
      else this.#waiting.delete(user);
    }
    this.#queues.delete(rank);
  }

  #giveTurn(waiting: Set<Resume>): void {
    const [resume] = waiting;
    if (resume === undefined) return;
    waiting.delete(resume);
    this.#turn = resume;
    resume();
    this.#turn = undefined;
  }
}

const isShared = ({ limit }: Delay): boolean => limit === 'endUsersWorkMsPerSecMax';
