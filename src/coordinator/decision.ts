import type { MetadataRecord } from '../metadata/records.ts';

/** The sender of a request, as the image and `ConsumerGroupDescribe` show it. */
export interface ClientInfo {
  readonly clientId: string;
  readonly clientHost: string;
  /** The sender's principal, such as `User:alice`. Set only when authorization applies. */
  readonly principal?: string;
  /** The principal whose group limit is charged if this request creates a group. */
  readonly owner?: string | null;
  /** The id of the request's connection. Newer connections have higher ids. */
  readonly connectionId: number;
  /**
   * True for Odradek's client, which applies the timeouts in heartbeat responses. Kafka's clients do not know
   * those fields and assume Apache Kafka's defaults.
   */
  readonly usesServerTimeouts: boolean;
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
