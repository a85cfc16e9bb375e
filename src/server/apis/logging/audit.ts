/** The audit trail: one log line for each denied request and for each administrative change. */

import { LogRateLimiter } from '../../../platform/logging/log-rate-limiter.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter } from '../../../platform/ports.ts';
import { canonicalAddress } from '../../../platform/text/address.ts';
import type { Operation, Resource } from '../../../protocol/access.ts';
import { ANONYMOUS, principalText } from '../../../security/principal.ts';
import { BROKER_METRICS } from '../metrics.ts';
import type { RequestContext } from '../request-context.ts';
import { loggable } from './loggable.ts';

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

/** Returns whether a line that an end user has caused may be logged, or undefined if the caller is a service. */
export type EndUserLines = (from: RequestContext, message: string, marks?: object) => boolean | undefined;

export interface AuditOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly endUserLines?: EndUserLines;
}

/** The maximum number of denied resources listed in one log line. Further ones are only counted. */
const DENIALS_LISTED_MAX = 10;
const DENIED = 'Denied a request';

export class Audit {
  readonly #options: AuditOptions;
  readonly #meter: Meter;
  readonly #anonymousLines = new LogRateLimiter();

  constructor(options: AuditOptions) {
    this.#options = options;
    this.#meter = options.meter ?? silentMeter;
  }

  /** Logs a request that lacked these permissions. `api` is the name of a Kafka API, or `HTTP`. */
  denied(api: string, from: RequestContext, actions: readonly Action[]): void {
    const [first] = actions;
    if (!first) return;
    const { clock, logger, endUserLines } = this.#options;
    this.#meter.counter(BROKER_METRICS.deniedRequests, api).add();
    // Rate-limit the lines for end users and anonymous callers, or any stranger could fill the disk.
    if (endUserLines?.(from, DENIED, { audit: 'denied' }) === false) return;
    const isAnonymous = from.caller.principal === ANONYMOUS;
    const suppressed = isAnonymous ? this.#anonymousLines.admit(api, clock.monotonicMs()) : 0;
    if (suppressed === undefined) return;
    const others = actions.slice(1, DENIALS_LISTED_MAX);
    const fields = {
      ...callerOf('denied', api, from),
      ...first,
      ...(others.length > 0 && { others, denials: actions.length }),
      ...(suppressed > 0 && { suppressed }),
    };
    logger.info(loggable(fields), DENIED);
  }

  changed(api: string, from: RequestContext, change: Change): void {
    this.#meter.counter(BROKER_METRICS.administrativeChanges, api).add();
    const fields = { ...callerOf('changed', api, from), ...change };
    this.#options.logger.info(loggable(fields), 'Administrative change');
  }
}

function callerOf(audit: 'denied' | 'changed', api: string, { caller, clientId }: RequestContext) {
  const address = canonicalAddress(caller.remote.replace(/:\d+$/, ''));
  return { audit, api, principal: principalText(caller.principal), address, clientId };
}
