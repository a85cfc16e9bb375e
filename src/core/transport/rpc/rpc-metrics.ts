import type { Counter, Histogram, Meter } from '../../platform/ports.ts';
import type { AnyApi } from '../../protocol/api.ts';
import type { MessageLimitName } from '../../protocol/encoding/message-limits.ts';
import { ERROR_CODE, errorDefinition } from '../../protocol/errors/errors.ts';
import type { ConnectionLimit } from '../limits/connection-limiter.ts';
import type { EndUserConnectionLimit } from '../limits/end-user-pool.ts';
import { TRANSPORT_METRICS as M } from '../metrics.ts';

/** The metrics of one API on one listener. */
export interface ApiMetrics {
  readonly requests: Counter;
  readonly queueSeconds: Histogram;
  readonly handleSeconds: Histogram;
  readonly sendSeconds: Histogram;
}

/** Records the metrics of one listener. */
export class RpcMetrics {
  readonly meter: Meter;
  readonly bytesReceived: Counter;
  readonly bytesSent: Counter;
  readonly opened: Counter;
  readonly throttles: Counter;
  readonly #listener: string;
  readonly #apis = new Map<AnyApi, ApiMetrics>();

  constructor(meter: Meter, listener: string) {
    this.meter = meter;
    this.#listener = listener;
    this.bytesReceived = meter.counter(M.bytesReceived, listener);
    this.bytesSent = meter.counter(M.bytesSent, listener);
    this.opened = meter.counter(M.opened, listener);
    this.throttles = meter.counter(M.throttles, listener);
  }

  of(api: AnyApi): ApiMetrics {
    const known = this.#apis.get(api);
    if (known) return known;
    const labels = [api.name, this.#listener] as const;
    const created = {
      requests: this.meter.counter(M.requests, ...labels),
      queueSeconds: this.meter.histogram(M.seconds, ...labels, 'queue'),
      handleSeconds: this.meter.histogram(M.seconds, ...labels, 'handle'),
      sendSeconds: this.meter.histogram(M.seconds, ...labels, 'send'),
    };
    this.#apis.set(api, created);
    return created;
  }

  /** Counts a request that failed with a top-level error. `api` is undefined if the API is not supported. */
  failed(api: AnyApi | undefined, errorCode: number): void {
    this.meter
      .counter(M.errors, api?.name ?? 'unknown', this.#listener, errorDefinition(errorCode).name)
      .add();
  }

  /** Counts a response's top-level error, if any. The broker counts per-item errors separately. */
  responded(api: AnyApi, response: unknown): void {
    const { errorCode } = response as { readonly errorCode?: number };
    if (errorCode !== undefined && errorCode !== ERROR_CODE.NONE) this.failed(api, errorCode);
  }

  beyondLimit(limit: MessageLimitName): void {
    this.meter.counter(M.beyondLimit, limit).add();
  }

  refused(reason: ConnectionLimit | EndUserConnectionLimit | 'origin'): void {
    this.meter.counter(M.refused, this.#listener, reason).add();
  }
}
