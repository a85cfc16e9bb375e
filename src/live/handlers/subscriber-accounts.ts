/** Keeps the memory and the work of subscriptions within the limits of each principal, of end users, and of the node. */

import { LruMap } from '../../core/platform/lru-map.ts';
import type { Clock } from '../../core/platform/ports.ts';
import { TokenBucket } from '../../core/platform/time/token-bucket.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { EndUserLimiter } from '../../core/security/end-user-limiter.ts';
import type { Owner } from '../subscriptions/subscription.ts';

/** The accounts without subscriptions that are kept, so that closing and subscribing again clears no debt. */
const IDLE_ACCOUNTS_MAX = 10_000;
/**
 * An end user's first messages of each second are free. A record for thousands of ordinary users would otherwise use
 * up the time that all end users share.
 */
const FREE_MESSAGES_PER_SEC = 200;
/** The time to build a message and write it to a socket. */
const MESSAGE_MS = 0.02;
/** Copying this many bytes takes as long as sending a message. */
const BYTES_PER_MESSAGE = 16 * 1024;

export interface Size {
  /** In the unit of `limits.subscriptionEntriesMax`. */
  readonly entries: number;
  readonly bytes: number;
}

export interface AccountsOptions {
  readonly clock: Clock;
  readonly endUsers: EndUserLimiter;
  readonly limits: { readonly subscriptionEntriesMax: number };
}

/** A subscription, as far as its account is concerned. */
export interface Holder {
  /** It must call `release`. */
  close(error: KafkaError): void;
}

/** The usage of one principal, or of one anonymous connection. */
export class Account implements Owner {
  readonly key: string | object;
  /** The name under which the limiter counts an end user. */
  readonly endUser: string | undefined;
  readonly holders: Map<Holder, Size> = new Map();
  entries = 0;
  bytes = 0;
  busyUntilMs: number;
  readonly #options: AccountsOptions;
  readonly #freeMessages = new TokenBucket();
  #hasFreeMessages = true;

  constructor(options: AccountsOptions, key: string | object, endUser: string | undefined) {
    this.#options = options;
    this.key = key;
    this.endUser = endUser;
    this.busyUntilMs = options.clock.monotonicMs();
  }

  get isEndUser(): boolean {
    return this.endUser !== undefined;
  }

  delayMs(): number {
    const { endUsers } = this.#options;
    if (this.endUser === undefined) return 0;
    const delay = endUsers.delayOf(this.endUser);
    if (delay) endUsers.report(this.endUser, delay.limit);
    return delay?.waitMs ?? 0;
  }

  charge(workMs: number, roundTrips = 0): void {
    if (this.endUser !== undefined) this.#options.endUsers.charge(this.endUser, { workMs, roundTrips });
  }

  /** Returns the time until the user may be sent another message. */
  pushDelayMs(): number {
    if (this.#hasFreeMessages) return 0;
    this.#hasFreeMessages = this.#takeFree(0) === 0;
    return this.#hasFreeMessages ? 0 : this.delayMs();
  }

  chargePush(bytes: number): void {
    if (!this.isEndUser) return;
    const messages = 1 + bytes / BYTES_PER_MESSAGE;
    if (this.#hasFreeMessages) this.#hasFreeMessages = this.#takeFree(messages) === 0;
    else this.charge(messages * MESSAGE_MS);
  }

  #takeFree(messages: number): number {
    return this.#freeMessages.take(messages, FREE_MESSAGES_PER_SEC, this.#options.clock.monotonicMs());
  }
}

/** Accounts whose memory differs by less than a factor of two count as equal. */
const classOf = (bytes: number): number => Math.floor(Math.log2(Math.max(1, bytes)));

export class SubscriberAccounts {
  /** The size of all subscriptions. */
  entries = 0;
  /** The size of the subscriptions of end users. */
  readonly ofEndUsers = { entries: 0, bytes: 0 };
  readonly #options: AccountsOptions;
  readonly #active = new Map<Account['key'], Account>();
  readonly #idle = new LruMap<Account['key'], Account>(IDLE_ACCOUNTS_MAX);
  /** The end users by the class of their memory, so that one of the largest is found without a search. */
  readonly #byClass: (Set<Account> | undefined)[] = [];

  constructor(options: AccountsOptions) {
    this.#options = options;
  }

  /** Returns the account of an end user, or else that of a principal's name or of a connection. */
  accountOf(endUser: string | undefined, service: string | object): Account {
    const key = endUser === undefined ? service : `end user ${endUser}`;
    return this.#active.get(key) ?? this.#idle.get(key) ?? new Account(this.#options, key, endUser);
  }

  /** Replaces what a subscription holds. It may close subscriptions of larger end users. @throws KafkaError */
  reserve(account: Account, holder: Holder, size: Size): void {
    const { subscriptionEntriesMax } = this.#options.limits;
    this.release(account, holder);
    if (account.endUser !== undefined) this.#admitEndUser(account, account.endUser, size);
    // A principal must leave as many entries free as it holds, so that it cannot lock out the others.
    else if (this.entries + size.entries + account.entries > subscriptionEntriesMax)
      throw new KafkaError(
        'BROKER_NOT_AVAILABLE',
        `this principal would exceed its share of limits.subscriptionEntriesMax (${subscriptionEntriesMax}); subscribe at another node`,
      );
    this.record(account, holder, size);
  }

  /** Replaces what a subscription holds, whatever the limits. */
  record(account: Account, holder: Holder, size: Size): void {
    this.release(account, holder);
    account.holders.set(holder, size);
    this.#add(account, size.entries, size.bytes);
    this.#idle.delete(account.key);
    this.#active.set(account.key, account);
  }

  release(account: Account, holder: Holder): void {
    const size = account.holders.get(holder);
    if (!size) return;
    account.holders.delete(holder);
    this.#add(account, -size.entries, -size.bytes);
    if (account.holders.size > 0) return;
    this.#active.delete(account.key);
    if (account.isEndUser) this.#idle.set(account.key, account);
  }

  #add(account: Account, entries: number, bytes: number): void {
    const before = classOf(account.bytes);
    this.entries += entries;
    account.entries += entries;
    account.bytes += bytes;
    if (!account.isEndUser) return;
    this.ofEndUsers.entries += entries;
    this.ofEndUsers.bytes += bytes;
    this.#byClass[before]?.delete(account);
    const after = classOf(account.bytes);
    if (account.bytes > 0) this.#byClass[after] = (this.#byClass[after] ?? new Set<Account>()).add(account);
  }

  #admitEndUser(account: Account, user: string, size: Size): void {
    const { endUsers } = this.#options;
    const { endUserSubscriptionsMax, endUserSubscriptionBytesMax } = endUsers.limits;
    if (size.bytes > endUserSubscriptionBytesMax)
      throw new KafkaError(
        'POLICY_VIOLATION',
        `the subscription needs ${size.bytes} bytes, more than ${endUsers.report(user, 'endUserSubscriptionBytesMax')}; subscribe to fewer keys or records`,
      );
    const exceeded =
      account.holders.size >= endUserSubscriptionsMax
        ? 'endUserSubscriptionsMax'
        : account.bytes + size.bytes > endUserSubscriptionBytesMax && 'endUserSubscriptionBytesMax';
    // The error is retriable, because the subscriptions of a lost connection count until the node notices the loss.
    if (exceeded)
      throw new KafkaError(
        'THROTTLING_QUOTA_EXCEEDED',
        `this user would exceed ${endUsers.report(user, exceeded)}; close other subscriptions`,
      );
    for (let limit = this.#sharedLimitFor(user, size); limit; limit = this.#sharedLimitFor(user, size)) {
      const error = new KafkaError(
        'BROKER_NOT_AVAILABLE',
        `end users together have reached ${limit}; subscribe at another node`,
      );
      const largest = this.#byClass.findLastIndex((accounts) => accounts?.size);
      const [victim] = largest > classOf(account.bytes + size.bytes) ? (this.#byClass[largest] ?? []) : [];
      const [holder] = victim?.holders.keys() ?? [];
      if (!holder) throw error;
      holder.close(error);
    }
  }

  /** Returns the limit that end users together would exceed, if any. They count as one principal among the services. */
  #sharedLimitFor(user: string, { entries, bytes }: Size): string | undefined {
    const { endUsers, limits } = this.#options;
    if (this.ofEndUsers.bytes + bytes > endUsers.limits.endUsersSubscriptionBytesMax)
      return endUsers.report(user, 'endUsersSubscriptionBytesMax');
    return this.entries + entries + this.ofEndUsers.entries > limits.subscriptionEntriesMax
      ? `their share of limits.subscriptionEntriesMax (${limits.subscriptionEntriesMax})`
      : undefined;
  }
}
