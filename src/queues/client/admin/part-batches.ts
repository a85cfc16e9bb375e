/** Combines the requests that count the parts of queues into one `DescribeQueueParts` request per leader. */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { addTo } from '../../../core/client/grouping.ts';
import type { AnyApi, RequestOf, ResponseOf } from '../../../core/protocol/api.ts';
import { errorFor, KafkaError } from '../../../core/protocol/errors/errors.ts';
import {
  DescribeQueueParts,
  QUEUE_PART_APIS,
  QUEUE_PARTS_MAX,
  type QueuePartKind,
} from '../../protocol/messages/describe-queue-parts.ts';

/** Up to this many parts are sent as requests of their own, which every release serves. */
const SINGLES_AT_ONCE = 10;

type ApiOf<Kind extends QueuePartKind> = (typeof QUEUE_PART_APIS)[Kind];

interface Part {
  readonly kind: QueuePartKind;
  readonly request: unknown;
  resolve(response: unknown): void;
  reject(error: unknown): void;
}

export class PartBatches {
  readonly #cluster: Cluster;
  /** The unsent parts by leader. */
  readonly #pending = new Map<number, Part[]>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Sends a request together with the others of this event loop iteration, without retrying. */
  send<Kind extends QueuePartKind>(
    leaderId: number,
    kind: Kind,
    request: RequestOf<ApiOf<Kind>>,
  ): Promise<ResponseOf<ApiOf<Kind>>> {
    if (this.#pending.size === 0) this.#cluster.runtime.timers.soon(() => this.#flush());
    return new Promise((resolve, reject) =>
      addTo(this.#pending, leaderId, { kind, request, resolve, reject }),
    );
  }

  #flush(): void {
    for (const [leaderId, parts] of this.#pending) void this.#sendAll(leaderId, parts);
    this.#pending.clear();
  }

  async #sendAll(leaderId: number, parts: Part[]): Promise<void> {
    try {
      while (parts.length > SINGLES_AT_ONCE) {
        await this.#sendBatch(leaderId, parts.slice(0, QUEUE_PARTS_MAX));
        parts.splice(0, QUEUE_PARTS_MAX);
      }
    } catch (error) {
      const isUnsupported = error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION';
      if (!isUnsupported) for (const { reject } of parts.splice(0)) reject(error);
    }
    const sendSingle = ({ kind, request, resolve, reject }: Part) =>
      this.#cluster.send(leaderId, QUEUE_PART_APIS[kind] as AnyApi, request).then(resolve, reject);
    while (parts.length > 0) await Promise.all(parts.splice(0, SINGLES_AT_ONCE).map(sendSingle));
  }

  async #sendBatch(leaderId: number, parts: readonly Part[]): Promise<void> {
    const lists: Record<QueuePartKind, unknown[]> = { partitions: [], delays: [], records: [], jobs: [] };
    const indexes = parts.map(({ kind, request }) => lists[kind].push(request) - 1);
    const results = await this.#cluster.send(
      leaderId,
      DescribeQueueParts,
      lists as RequestOf<typeof DescribeQueueParts>,
    );
    for (const [at, { kind, resolve, reject }] of parts.entries()) {
      const { errorCode = -1, errorMessage, response } = results[kind][indexes[at] as number] ?? {};
      if (response) resolve(response);
      else reject(errorFor(errorCode, errorMessage));
    }
  }
}
