import type { MetadataRecord } from '../metadata/records.ts';

/** The sender of a request, as the image and `ConsumerGroupDescribe` show it. */
export interface ClientInfo {
  readonly clientId: string;
  readonly clientHost: string;
  /** The identity of the sender, such as `User:alice`, where rights matter. */
  readonly principal?: string;
  /** The principal against whose limit a group counts if this request creates it. */
  readonly owner?: string | null;
  /** The id of the request's connection. Ids rise in the order in which connections were made. */
  readonly connectionId: number;
  /**
   * The client heeds the timeouts in our answers. Kafka's clients do not know these fields, and rely on the
   * timeouts that Apache Kafka has by default.
   */
  readonly heedsTimeouts: boolean;
}

/** The current time: monotonic for sessions, wall-clock for times that are stored. */
export interface Now {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export interface Decision<Reply> {
  /** The records to append as one entry; empty when nothing changes. */
  readonly records: MetadataRecord[];
  /** The reply to send once the records are committed. */
  readonly reply: Reply;
}
