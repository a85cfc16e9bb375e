import type { Connection, Restriction, Timer } from '../../platform/ports.ts';
import { EntryBudget } from '../../protocol/encoding/message-limits.ts';
import { type Cost, type EndUserLimits, isViolation } from '../../security/end-user-limiter.ts';
import { ANONYMOUS, type Principal, principalText } from '../../security/principal.ts';
import type { Slot } from './connection-gate.ts';
import { addressOf } from './connection-limiter.ts';
import type { Admission, EndUserConnectionLimit, EndUserPool } from './end-user-pool.ts';
import type { RequestSizes } from './request-sizes.ts';

export interface EndUserGuardOptions {
  readonly pool: EndUserPool;
  readonly connection: Connection;
  readonly slot: Slot;
  readonly sizes: RequestSizes;
  /** The node to which the connection is proxied. A user's connections to different nodes are counted apart. */
  readonly proxiedTo?: number | undefined;
  readonly onRefused: (limit: EndUserConnectionLimit) => void;
  /** Called when the result of `mayRead` or `admit` may have changed. */
  readonly onChange: () => void;
}

/** `handshake` is version negotiation and SASL, and `peer` any request of another node. */
export type RequestKind = 'handshake' | 'other' | 'peer';

/**
 * A handshake within these bounds is charged to nobody and never waits. Before authentication, callers can be told
 * apart only by address, and a stranger at the same address must not be able to delay it.
 */
const FREE_REQUESTS = 8;
const FREE_BYTES = 32 * 2 ** 10;
/** Requests of end users are small, so a longer measurement is a pause of the process, such as garbage collection. */
const WORK_MS_MAX = 50;
/** The time left for a request does not run out while reading is paused, so it must not set the pace of the checks. */
const CHECK_MS_MIN = 100;

/**
 * Applies the limits for end users to one connection. It also restricts a client that has yet to authenticate, and
 * does nothing while the caller is a service or a node.
 */
export class EndUserGuard {
  readonly #options: EndUserGuardOptions;
  readonly #pool: EndUserPool;
  #client: { readonly principal: Principal; readonly remote: string } | undefined;
  #user: string | undefined;
  /** Whether the caller has got beyond its handshake. */
  #isEstablished = false;
  #releaseConnection: (() => void) | undefined;
  #isEnded = false;
  #freeRequests = FREE_REQUESTS;
  #freeBytes = FREE_BYTES;
  #retainedBytes = 0;
  /** The start of the current socket read, moved forward by the work that has been charged since. */
  #readAtMs: number | undefined;
  /** The start of the unfinished request, moved forward by the time for which reading has been paused. */
  #unfinishedSinceMs = 0;
  #pausedAtMs: number | undefined;
  #timer: Timer | undefined;

  constructor(options: EndUserGuardOptions) {
    this.#options = options;
    this.#pool = options.pool;
    this.#client = { principal: ANONYMOUS, remote: options.connection.remote };
    this.#classify('handshake');
  }

  get isRestricted(): boolean {
    return this.#user !== undefined;
  }

  /** False for a service, and during an ordinary handshake. */
  get isCharged(): boolean {
    return this.#payer !== undefined;
  }

  /** Call it after `RequestSizes.authenticated`. It may close the connection. An unknown principal is not limited. */
  identify(principal: Principal | undefined): void {
    this.#client = principal && { principal, remote: this.#options.connection.remote };
    this.#classify('other');
  }

  /** Call it for each request, since a change of ACLs can turn a service into an end user. Returns false if it closed the connection. */
  received(kind: RequestKind): boolean {
    this.#freeRequests = kind === 'handshake' ? this.#freeRequests - 1 : -1;
    this.#classify(kind);
    if (this.#timer) this.#unfinishedSinceMs = this.#pool.clock.monotonicMs();
    return !this.#isEnded;
  }

  admit(): Admission {
    const payer = this.#payer;
    return payer === undefined ? 'free' : this.#pool.admit(payer, this.#options.onChange);
  }

  mayRead(): boolean {
    const payer = this.#payer;
    return payer === undefined || this.#pool.mayRead(payer, this.#options.onChange);
  }

  setReading(reading: boolean): void {
    const nowMs = this.#timer ? this.#pool.clock.monotonicMs() : 0;
    if (this.#pausedAtMs !== undefined)
      this.#unfinishedSinceMs += nowMs - Math.max(this.#pausedAtMs, this.#unfinishedSinceMs);
    this.#pausedAtMs = reading ? undefined : nowMs;
    this.#options.connection.setReading(reading);
  }

  charge(cost: Cost): void {
    const payer = this.#payer;
    if (payer !== undefined) this.#pool.rules.limiter.charge(payer, cost);
  }

  /** Call it with the top-level error code of each response. */
  responded(errorCode: number | undefined): void {
    if (errorCode && isViolation(errorCode)) this.charge({ violations: 1 });
  }

  /** Runs `work`, and charges its time. */
  metered<Result>(work: () => Result): Result {
    const { clock } = this.#pool;
    const startMs = clock.monotonicMs();
    try {
      return work();
    } finally {
      const workMs = clock.monotonicMs() - startMs;
      if (this.#readAtMs !== undefined) this.#readAtMs += workMs;
      this.charge({ workMs: Math.min(workMs, WORK_MS_MAX) });
    }
  }

  /** Counts the memory of requests against the buffers of end users. A negative amount releases it. */
  retain(bytes: number): void {
    this.#retainedBytes += bytes;
    this.#options.connection.retain?.(this.#retainedBytes);
  }

  entryBudget(requestEntriesMax: number): EntryBudget {
    const { endUserRequestEntriesMax } = this.#pool.rules.limiter.limits;
    return endUserRequestEntriesMax < requestEntriesMax
      ? new EntryBudget(endUserRequestEntriesMax, 'endUserRequestEntriesMax')
      : new EntryBudget(requestEntriesMax);
  }

  /** Returns whether a line that this caller has caused may be logged. */
  admitLine(message: string): boolean {
    const payer = this.#payer;
    return payer === undefined || this.#pool.rules.limiter.lines.admit(payer, message);
  }

  report(limit: keyof EndUserLimits): string {
    return this.#pool.rules.limiter.report(this.#user ?? '', limit);
  }

  end(): void {
    this.#isEnded = true;
    this.#releaseConnection?.();
    if (this.#timer) this.#pool.timers.clear(this.#timer);
  }

  get #payer(): string | undefined {
    const isFree = !this.#isEstablished && this.#freeRequests >= 0 && this.#freeBytes >= 0;
    return isFree ? undefined : this.#user;
  }

  #classify(kind: RequestKind): void {
    const { connection, sizes, slot } = this.#options;
    const client = this.#client;
    const isWaiting = sizes.awaitsAuthentication;
    const user = isWaiting
      ? `${principalText(ANONYMOUS)}@${addressOf(connection.remote)}`
      : kind === 'peer' || client === undefined
        ? undefined
        : this.#pool.rules.userOf(client);
    const isEstablished = this.#isEstablished || (kind !== 'handshake' && !isWaiting);
    if (this.#isEnded || (user === this.#user && isEstablished === this.#isEstablished)) return;
    this.#user = user;
    this.#isEstablished = isEstablished;
    this.#restrict(user);
    this.#releaseConnection?.();
    if (isEstablished && (user === undefined || this.#count(user))) slot.setEstablished(true);
  }

  #count(user: string): boolean {
    const { proxiedTo, onRefused } = this.#options;
    const owner = proxiedTo === undefined ? user : `${user} at node ${proxiedTo}`;
    const result = this.#pool.connect(owner, (reason) => this.#close(reason));
    if (typeof result === 'function') {
      this.#releaseConnection = result;
      return true;
    }
    onRefused(result);
    this.#close(`exceeded the server's ${this.report(result)}`);
    return false;
  }

  #restrict(user: string | undefined): void {
    const { connection, sizes } = this.#options;
    const restriction: Restriction | undefined =
      user === undefined
        ? undefined
        : {
            user,
            onEvicted: () => this.report('endUsersBufferBytesMax'),
            messageBytesMax: this.#pool.rules.limiter.limits.endUserRequestBytesMax,
            onOversized: () => this.report('endUserRequestBytesMax'),
            beforeRead: () => {
              this.#readAtMs = this.#pool.clock.monotonicMs();
            },
            afterRead: (bytes) => this.#afterRead(bytes),
          };
    connection.restrict?.(restriction);
    sizes.restrict(restriction);
  }

  /** Charges the framing, which a flood of pings or empty fragments costs without ever completing a request. */
  #afterRead(bytes: number): void {
    const nowMs = this.#pool.clock.monotonicMs();
    this.#freeBytes -= bytes;
    this.charge({ workMs: Math.min(nowMs - (this.#readAtMs ?? nowMs), WORK_MS_MAX) });
    this.#readAtMs = undefined;
    if (this.#isEnded) return;
    if (!this.#timer) {
      this.#unfinishedSinceMs = nowMs;
      this.#checkUnfinished();
    }
    this.#options.onChange();
  }

  #checkUnfinished(): void {
    const { clock, timers, rules } = this.#pool;
    this.#timer = undefined;
    if (!this.isRestricted || !this.#options.connection.unfinishedBytes) return;
    const waitedMs = Math.max(0, (this.#pausedAtMs ?? clock.monotonicMs()) - this.#unfinishedSinceMs);
    const leftMs = rules.limiter.limits.endUserRequestTimeoutMs - waitedMs;
    if (leftMs > 0) this.#timer = timers.set(Math.max(leftMs, CHECK_MS_MIN), () => this.#checkUnfinished());
    else this.#close(`the request was not complete within ${this.report('endUserRequestTimeoutMs')}`);
  }

  #close(reason: string): void {
    this.end();
    // The caller may never complete the closing handshake, so its socket must be able to make room for another.
    this.#options.slot.setEstablished(false);
    this.#options.connection.close(reason);
  }
}
