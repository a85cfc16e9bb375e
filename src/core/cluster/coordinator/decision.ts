import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';

/**
 * Identifies the client that sent a group request. The client id and host are stored with the member and
 * returned by ConsumerGroupDescribe.
 */
export interface ClientInfo {
  readonly clientId: string;
  readonly clientHost: string;
  /** The sender's principal, such as `User:alice`. Set only when authorization applies. */
  readonly principal?: string;
  /** Returns the principal with its token's groups. They can be large, and only a regex subscription needs them. */
  regexPrincipal?(): string;
  /** If the request creates a group, the group counts towards this principal's `groupsPerPrincipalMax` limit. */
  readonly owner?: string | null;
  /** The id of the request's connection. Newer connections have higher ids. */
  readonly connectionId: number;
  /** True if the client uses this connection in turn with newer ones, so its age says nothing about order. */
  readonly isPooled?: boolean;
  /**
   * True for Odradek's client, which reads its session timeout and disconnect grace period from extra fields
   * in the heartbeat response. Kafka's clients do not know those fields and assume Apache Kafka's defaults.
   */
  readonly usesServerTimeouts: boolean;
}

/** The connection that carried a request. */
export type Connection = Pick<ClientInfo, 'connectionId' | 'isPooled'>;

/** The current time: monotonic for sessions, wall-clock for times that are stored. */
export interface Now {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export interface Decision<Reply> {
  /** The records to append to the metadata log as one entry. The list is empty if nothing changes. */
  readonly records: MetadataRecord[];
  /** The reply to send once the records are committed. */
  readonly reply: Reply;
}

/** Returns the image with these records applied. */
export const after = (image: MetadataImage, records: readonly MetadataRecord[]): MetadataImage =>
  records.length === 0 ? image : image.apply(records, image.index + 1);
