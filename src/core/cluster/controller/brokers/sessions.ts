/**
 * Tracks broker liveness from heartbeats, in the active controller's memory. A new controller starts a
 * session for every registered broker, so that a broker that crashed with the old controller is still fenced
 * (KAFKA-18138). The old controller's own session is shortened, because it is already known to be silent.
 *
 * Sessions count only the time during which the controller was running. A stalled or frozen controller cannot
 * read heartbeats, so a late tick advances the session clock by a capped amount (KAFKA-15019, KAFKA-19586).
 */

interface Session {
  brokerEpoch: number;
  /** The time of the broker's last contact, measured on a clock that excludes stalls of the controller. */
  lastContactMs: number;
  /** The last metadata entry that the broker applied. */
  metadataIndex: number;
  /**
   * The number of the broker's heartbeats that await a response. The broker cannot send another heartbeat
   * while it waits, so its session must not expire.
   */
  heldHeartbeats: number;
}

/**
 * After a controller failover, the broker session of the previous controller's node lasts at least this long.
 * A live node needs this time to discover the new controller and send a heartbeat.
 */
const FAILOVER_GRACE_MS = 300;
/** A gap between two timer ticks that is longer than this many tick intervals counts as a controller stall. */
const TICKS_PER_STALL = 2;

export class BrokerSessions {
  readonly #sessionTimeoutMs: number;
  readonly #tickMsMax: number;
  readonly #sessions = new Map<number, Session>();
  #tickedAtMs: number;
  #runningMs = 0;

  constructor(options: { sessionTimeoutMs: number; tickMs: number; nowMs: number }) {
    this.#sessionTimeoutMs = options.sessionTimeoutMs;
    this.#tickMsMax = options.tickMs * TICKS_PER_STALL;
    this.#tickedAtMs = options.nowMs;
  }

  /**
   * Advances the clock that broker sessions are measured on, and returns the milliseconds added. The amount
   * is capped, so that a long pause of the controller does not expire the sessions of healthy brokers.
   */
  tick(nowMs: number): number {
    const elapsedMs = Math.min(Math.max(0, nowMs - this.#tickedAtMs), this.#tickMsMax);
    this.#tickedAtMs = nowMs;
    this.#runningMs += elapsedMs;
    return elapsedMs;
  }

  /** The time for which this controller has been active, without its stalls. */
  get nowMs(): number {
    return this.#runningMs;
  }

  get timeoutMs(): number {
    return this.#sessionTimeoutMs;
  }

  /** Starts or renews a broker's session. */
  touch(brokerId: number, brokerEpoch: number, metadataIndex = -1): void {
    const session = this.#sessions.get(brokerId);
    if (session?.brokerEpoch === brokerEpoch) {
      session.lastContactMs = this.#runningMs;
      session.metadataIndex = Math.max(session.metadataIndex, metadataIndex);
      return;
    }
    this.#sessions.set(brokerId, {
      brokerEpoch,
      lastContactMs: this.#runningMs,
      metadataIndex,
      heldHeartbeats: 0,
    });
  }

  /**
   * Keeps a broker's session from expiring while the response to its heartbeat waits for a Raft commit, since
   * the broker sends no other heartbeat meanwhile. Call the returned function when the response is sent.
   */
  hold(brokerId: number): () => void {
    const session = this.#sessions.get(brokerId);
    if (!session) return () => undefined;
    session.heldHeartbeats++;
    return () => {
      session.heldHeartbeats--;
      session.lastContactMs = this.#runningMs;
    };
  }

  /**
   * After a failover, shortens the broker session of the previous Raft leader by the time since its last
   * message, so that it is fenced sooner if it crashed. At least `FAILOVER_GRACE_MS` remain, because it may
   * be alive and only seemed silent while this node was paused.
   */
  wasSilent(brokerId: number, silentMs: number): void {
    const session = this.#sessions.get(brokerId);
    const spentMs = Math.max(0, Math.min(silentMs, this.#sessionTimeoutMs - FAILOVER_GRACE_MS));
    if (session) session.lastContactMs = this.#runningMs - spentMs;
  }

  end(brokerId: number): void {
    this.#sessions.delete(brokerId);
  }

  isLive(brokerId: number): boolean {
    const session = this.#sessions.get(brokerId);
    return session !== undefined && !this.#isExpired(session);
  }

  /** True if the broker has used up half of its session, which takes more than one missed heartbeat. */
  isOverdue(brokerId: number): boolean {
    const session = this.#sessions.get(brokerId);
    return session !== undefined && this.#isExpired(session, this.#sessionTimeoutMs / 2);
  }

  /** Returns the last metadata index that the broker reported as applied, or -1 if it has reported none. */
  metadataIndex(brokerId: number): number {
    return this.#sessions.get(brokerId)?.metadataIndex ?? -1;
  }

  #isExpired(session: Session, timeoutMs = this.#sessionTimeoutMs): boolean {
    return session.heldHeartbeats === 0 && this.#runningMs - session.lastContactMs >= timeoutMs;
  }
}
