/** Writes the audit log, and bounds its rate. `audited.ts` derives the events from the actions of calls. */

import { LogRateLimiter } from '../../../platform/logging/log-rate-limiter.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter, Timer, Timers } from '../../../platform/ports.ts';
import { canonicalAddress } from '../../../platform/text/address.ts';
import { sleep } from '../../../platform/time/retry.ts';
import type { Operation, Resource } from '../../../protocol/access/access.ts';
import type { CallAction } from '../../../protocol/access/action.ts';
import { ANONYMOUS, NODE, principalText } from '../../../security/principal.ts';
import { PrincipalLogLimiter } from '../../../security/principal-log-limiter.ts';
import type { SessionEvent } from '../auth/authenticator.ts';
import { BROKER_METRICS } from '../metrics.ts';
import { isPeer, isToolId, type RequestContext } from '../request-context.ts';
import { loggable } from './loggable.ts';
import { type RepeatLimits, Repeats } from './repeats.ts';

/** An operation on a resource, in the terms of an ACL. */
export interface Action {
  readonly operation: Operation;
  readonly resourceType: Resource;
  readonly resource: string;
}

export interface Change extends Action {
  /** The part of the request that describes the change. */
  readonly detail?: unknown;
  /** The outcome is `unknown` if the request timed out, because the change may still have been made. */
  readonly outcome: 'done' | 'unknown';
}

/** A change to jobs or offsets. Applications make such changes too, at any rate. */
export interface DataChange extends Omit<Change, 'detail'> {
  /** The job call, and how often the request has it. */
  readonly call?: string;
  readonly count?: number;
  /** Runs only if the change gets a line. */
  describe(): unknown;
}

type Sender = Pick<RequestContext, 'caller' | 'clientId'>;

export interface AuditOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  /** True if the client id of a node does not make a caller one. */
  readonly mustNodesAuthenticate?: boolean;
  /** Returns the name under which an end user is limited, or undefined for a service. */
  endUserOf?(from: Sender): string | undefined;
}

const SESSION_LIMITS = { lines: 20, linesPerWindow: 1, subjectsMax: 2_000, subjectsPerSourceMax: 200 };

/** The values of the field `audit`. Each has its own limits, so no kind of event can crowd out another. */
export const AUDIT_EVENTS: Readonly<Record<Kind, RepeatLimits & { readonly message: string }>> = {
  changed: {
    message: 'Administrative change',
    lines: 100,
    linesPerWindow: 1,
    subjectsMax: 10_000,
    subjectsPerSourceMax: 1_000,
  },
  accessed: {
    message: 'Sensitive access',
    lines: 1,
    linesPerWindow: 0,
    subjectsMax: 10_000,
    subjectsPerSourceMax: 2_000,
  },
  denied: {
    message: 'Denied a request',
    lines: 100,
    linesPerWindow: 10,
    subjectsMax: 2_000,
    subjectsPerSourceMax: 200,
  },
  login: { message: 'A session began', ...SESSION_LIMITS },
  loginFailed: {
    message: 'A login failed',
    lines: 5,
    linesPerWindow: 1,
    subjectsMax: 500,
    subjectsPerSourceMax: 20,
  },
  sessionEnded: { message: 'A session was ended', ...SESSION_LIMITS },
};

type Kind = 'changed' | 'accessed' | 'denied' | SessionEvent['type'];

export const AUDIT_WINDOW_MS = 60_000;
/** A principal that causes more lines about changes has to wait. Omitting them would let it hide one among many. */
export const CHANGE_LINES = { burst: 50_000, perSecond: 500 } as const;
const LINE_MS = 1000 / CHANGE_LINES.perSecond;
/** The maximum number of denied resources listed in one log line. Further ones are only counted. */
const DENIALS_LISTED_MAX = 10;

/** Applications send these all the time: commits with manual assignment, `updateData`, and debounced jobs. */
const ROUTINE_CALLS: readonly string[] = ['OffsetCommit', 'update', 'replace'];

const REGISTRY_CLIENT_ID = 'schema-registry';

interface Debt {
  /** The time at which the principal has its whole burst again. */
  paidAtMs: number;
  wait?: Promise<void> | undefined;
}

export class Audit {
  readonly #options: AuditOptions;
  readonly #meter: Meter;
  readonly #anonymousLines = new LogRateLimiter();
  readonly #repeats = new Map<Kind, Repeats>();
  readonly #endUserLines = new Map<Kind, PrincipalLogLimiter>();
  readonly #debts = new Map<string, Debt>();
  #windowEndMs = Number.NEGATIVE_INFINITY;
  /** Runs only while a summary is due. */
  #timer: Timer | undefined;

  constructor(options: AuditOptions) {
    this.#options = options;
    this.#meter = options.meter ?? silentMeter;
  }

  /** True for the requests of nodes and their registries. What they forward is logged where the client is connected. */
  isExempt(from: Sender): boolean {
    const { principal } = from.caller;
    if (principal.type !== NODE && this.#options.mustNodesAuthenticate) return false;
    return (
      isPeer(from) ||
      (from.clientId === REGISTRY_CLIENT_ID && (principal.type === NODE || principal === ANONYMOUS))
    );
  }

  /** Logs a request that lacked these permissions. `api` is the name of a Kafka API, or `HTTP`. */
  denied(api: string, from: RequestContext, actions: readonly Action[]): void {
    const [first] = actions;
    if (!first) return;
    this.#meter.counter(BROKER_METRICS.deniedRequests, api).add();
    const isAnonymous = from.caller.principal === ANONYMOUS;
    const isAdmitted =
      this.#admitEndUser('denied', from) ??
      (isAnonymous || this.#admit('denied', sourceOf(from), { api, ...first }));
    if (!isAdmitted) return;
    const suppressed = isAnonymous ? this.#anonymousLines.admit(api, this.#options.clock.monotonicMs()) : 0;
    if (suppressed === undefined) return;
    const others = actions.slice(1, DENIALS_LISTED_MAX);
    this.#write('denied', {
      api,
      ...callerOf(from),
      ...first,
      ...(others.length > 0 && { others, denials: actions.length }),
      ...(suppressed > 0 && { suppressed }),
    });
  }

  /** Logs an administrative change. Each one gets a line. */
  changed(api: string, from: Sender, change: Change, action: CallAction = 'manage'): void {
    this.#meter.counter(BROKER_METRICS.administrativeChanges, api).add();
    this.#writeChange(api, from, { action, ...change });
  }

  /** Logs or counts a change. It adds no debt: producers cannot wait for that, and workers must not. */
  changedData(api: string, from: Sender, { describe, ...change }: DataChange): void {
    const { call, resourceType, resource, count } = change;
    const isRoutine = ROUTINE_CALLS.includes(call ?? api) && !isToolId(from.clientId);
    const kind = isRoutine && { isRoutine };
    const source = { ...sourceOf(from), api, call, ...kind };
    if (this.#admit('changed', source, { resourceType, resource }, count, isRoutine ? 1 : undefined))
      this.#write('changed', {
        api,
        ...callerOf(from),
        action: 'manage',
        ...change,
        ...kind,
        detail: describe(),
      });
  }

  /** Logs a sensitive read, or a step of a backup, a mirror or a restore. */
  accessed(api: string, from: Sender, target: Action, action: CallAction): void {
    if (this.#admit('accessed', sourceOf(from), { api, address: addressOf(from), ...target }))
      this.#write('accessed', { api, ...callerOf(from), action, ...target });
  }

  onSession(event: SessionEvent): void {
    const { type, caller, mechanism, principal, reason, isRenewal } = event;
    const address = addressOf(event);
    const fields = { ...callerOf(event), listener: caller.listener, mechanism, reason };
    if (type === 'loginFailed') {
      // A stranger chooses the name, so it must neither appear as the principal nor select the allowance.
      if (this.#admit(type, { address }, { claimed: principal }))
        this.#write(type, { ...fields, claimed: principal });
    } else if (!this.isExempt(event)) {
      if (
        this.#admitEndUser(type, event) ??
        this.#admit(type, sourceOf(event), { address, mechanism, reason })
      )
        this.#write(type, { ...fields, ...(isRenewal && { isRenewal }) });
    }
  }

  /** Returns what the caller's next change must wait for. Its waiting requests resume in their order. */
  backlogOf({ caller }: Sender): Promise<void> | undefined {
    const { clock, timers } = this.#options;
    const debt = this.#debts.get(principalText(caller.principal));
    if (!debt) return undefined;
    const waitMs = debt.paidAtMs - CHANGE_LINES.burst * LINE_MS - clock.monotonicMs();
    if (waitMs > 0)
      debt.wait ??= sleep(timers, waitMs).then(() => {
        debt.wait = undefined;
      });
    return debt.wait;
  }

  /** Writes the summaries that are due. */
  close(): void {
    this.#endWindow();
  }

  #writeChange(api: string, from: Sender, fields: object): void {
    const nowMs = this.#advance();
    const caller = callerOf(from);
    const debt = this.#debts.get(caller.principal) ?? { paidAtMs: nowMs };
    debt.paidAtMs = Math.max(debt.paidAtMs, nowMs) + LINE_MS;
    this.#debts.set(caller.principal, debt);
    this.#write('changed', { api, ...caller, ...fields });
  }

  #write(audit: Kind, fields: object): void {
    this.#meter.counter(BROKER_METRICS.auditLines, audit).add();
    this.#options.logger.info(loggable({ audit, ...fields }), AUDIT_EVENTS[audit].message);
  }

  /** Anybody may be able to sign up as an end user, so they share an allowance. Returns undefined for a service. */
  #admitEndUser(audit: Kind, from: Sender): boolean | undefined {
    const user = this.#options.endUserOf?.(from);
    if (user === undefined) return undefined;
    const lines = this.#endUserLines.get(audit) ?? new PrincipalLogLimiter(this.#options);
    this.#endUserLines.set(audit, lines);
    return lines.admit(user, AUDIT_EVENTS[audit].message, { audit });
  }

  #admit(audit: Kind, source: object, subject: object, count?: number, linesMax?: number): boolean {
    const nowMs = this.#advance();
    const repeats = this.#repeats.get(audit) ?? new Repeats(AUDIT_EVENTS[audit]);
    this.#repeats.set(audit, repeats);
    if (repeats.admit(loggable(source), loggable(subject), count, linesMax)) return true;
    this.#timer ??= this.#options.timers.set(this.#windowEndMs - nowMs, () => this.#endWindow());
    return false;
  }

  /** Ends the window if it is over, and returns the time. */
  #advance(): number {
    const nowMs = this.#options.clock.monotonicMs();
    const overdueMs = nowMs - this.#windowEndMs;
    if (overdueMs >= 0) this.#endWindow();
    if (overdueMs >= AUDIT_WINDOW_MS) this.#repeats.clear();
    return nowMs;
  }

  #endWindow(): void {
    const { clock, timers, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#timer) timers.clear(this.#timer);
    this.#timer = undefined;
    this.#windowEndMs = nowMs + AUDIT_WINDOW_MS;
    for (const [audit, repeats] of this.#repeats)
      for (const summary of repeats.endWindow())
        logger.info({ audit, line: AUDIT_EVENTS[audit].message, ...summary }, 'Suppressed log lines');
    for (const [principal, { paidAtMs }] of this.#debts) if (paidAtMs <= nowMs) this.#debts.delete(principal);
  }
}

const sourceOf = ({ caller }: Sender) => ({ principal: principalText(caller.principal) });
const addressOf = ({ caller }: Sender): string => canonicalAddress(caller.remote.replace(/:\d+$/, ''));
const callerOf = (from: Sender) => ({ ...sourceOf(from), address: addressOf(from), clientId: from.clientId });
