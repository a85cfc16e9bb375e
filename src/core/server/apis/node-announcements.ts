/**
 * Sends clients the list of nodes when a node appears, and when this node loses or regains the quorum. An idle client
 * thus knows where to fail over to, and whether it is ready, without sending periodic requests.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { redirectOf } from '../../cluster/metadata/sections/freezes.ts';
import type { SharedMessage, Timer } from '../../platform/ports.ts';
import { encodeResponse } from '../../protocol/encoding/codec.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { ANNOUNCEMENT_CORRELATION_ID, Metadata } from '../../protocol/messages/metadata.ts';
import { controllerFor, viewOf } from './cluster-view.ts';
import type { BrokerContext } from './context.ts';
import type { RequestContext } from './request-context.ts';

const CHECK_MS = 1_000;
/** An ordinary election ends sooner. A message to every client would only slow it down. */
const CHECKS_WITHOUT_QUORUM = 3;
/** The version that introduced announcements, which every watcher can read. */
const PROTOCOL = 23;

type Caller = RequestContext['caller'];

export class NodeAnnouncements {
  readonly #watchers = new Set<Caller>();
  /** The watchers that were last informed that there is no controller. */
  readonly #warned = new Set<Caller>();
  #context: BrokerContext | undefined;
  #timer: Timer | undefined;
  #failedChecks = 0;

  /** Adds a caller until it disconnects. `controllerId` is that of the response that it is about to get. */
  watch(context: BrokerContext, caller: Caller, controllerId: number): void {
    if (caller.closed) return;
    this.#context = context;
    this.#noteSent(caller, controllerId);
    if (this.#watchers.has(caller)) return;
    this.#watchers.add(caller);
    caller.onClose(() => {
      this.#watchers.delete(caller);
      this.#warned.delete(caller);
      if (this.#watchers.size === 0) this.close();
    });
    this.#timer ??= context.timers.set(CHECK_MS, () => this.#check(context));
  }

  onApplied(before: MetadataImage, after: MetadataImage): void {
    if (before.brokers === after.brokers) return;
    const hasAppeared = [...after.brokers.values()].some(({ id, fenced, epoch }) => {
      const known = before.broker(id);
      return !fenced && (known?.fenced !== false || known.epoch !== epoch);
    });
    if (hasAppeared) this.#announce(this.#watchers);
  }

  close(): void {
    if (this.#timer) this.#context?.timers.clear(this.#timer);
    this.#timer = undefined;
    this.#failedChecks = 0;
  }

  #check(context: BrokerContext): void {
    const { controller, timers } = context;
    this.#timer = timers.set(CHECK_MS, () => this.#check(context));
    const hasQuorum = !controller.isOutdated?.() && controller.controllerId() !== undefined;
    this.#failedChecks = hasQuorum ? 0 : this.#failedChecks + 1;
    if (hasQuorum) this.#announce(this.#warned);
    else if (this.#failedChecks >= CHECKS_WITHOUT_QUORUM)
      this.#announce([...this.#watchers].filter((caller) => !this.#warned.has(caller)));
  }

  #announce(callers: Iterable<Caller>): void {
    const context = this.#context;
    // After a planned switch, the list of this cluster's nodes would lead clients back here.
    if (!context || redirectOf(context.image())) return;
    const byListener = new Map<string, ReturnType<typeof announcementFor>>();
    for (const caller of callers) {
      const announcement = byListener.get(caller.listener) ?? announcementFor(context, caller);
      byListener.set(caller.listener, announcement);
      this.#noteSent(caller, announcement.controllerId);
      caller.pushChannel?.push(announcement.message);
    }
  }

  #noteSent(caller: Caller, controllerId: number): void {
    if (controllerId === -1) this.#warned.add(caller);
    else this.#warned.delete(caller);
  }
}

function announcementFor(
  context: BrokerContext,
  caller: Caller,
): { message: SharedMessage; controllerId: number } {
  const view = viewOf(context, { caller });
  const controllerId = controllerFor(context, view);
  const response = {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    clusterId: context.clusterId() ?? null,
    brokers: view.brokers,
    controllerId,
    metadataOffset: view.image.index,
    topics: [],
  };
  const parts = encodeResponse(Metadata, ANNOUNCEMENT_CORRELATION_ID, response, PROTOCOL);
  return {
    message: { parts, bytes: parts.reduce((sum, { length }) => sum + length, 0), framed: undefined },
    controllerId,
  };
}
