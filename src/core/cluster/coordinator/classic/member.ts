import type { JoinGroupRequest } from '../../../protocol/messages/join-group.ts';
import type { SyncGroupRequest } from '../../../protocol/messages/sync-group.ts';
import { CONSUMER_PROTOCOL_TYPE, topicsInSubscription } from '../../../protocol/reading/consumer-protocol.ts';

/** A protocol that a member supports, such as an assignor, with the member's metadata for it. */
export interface MemberProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** A member of a classic group. The fields after `assignment` are kept only in memory. */
export interface ClassicMember {
  readonly memberId: string;
  /** The `group.instance.id` of a static member (KIP-345). */
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
  assignment: Uint8Array;
  /** The member's pending JoinGroup request, held until the other members have joined. */
  joining: JoinGroupRequest | undefined;
  /** The member's SyncGroup request while it waits for the leader's assignment. */
  syncing: SyncGroupRequest | undefined;
  /** True once the member has sent SyncGroup in this generation. */
  hasSynced: boolean;
  /** True until the member's first JoinGroup completes. It cannot send heartbeats before then. */
  isNew: boolean;
  expiresAtMs: number;
  /** The id of the newest connection on which the member has committed offsets to this node. */
  lastCommitConnectionId?: number | undefined;
}

/** The part of a classic group's state that is stored in the metadata log. */
export interface ClassicState {
  readonly generation: number;
  /**
   * The group epoch, a lower bound for the next generation. It exceeds `generation` after a downgrade from
   * the consumer protocol, until the members have rejoined.
   */
  readonly epoch: number;
  readonly protocolType: string;
  readonly protocolName: string | null;
  readonly leaderId: string | null;
  readonly members: Iterable<ClassicMember>;
}

export const NO_ASSIGNMENT = new Uint8Array(0);

/** True if the member has a pending JoinGroup or SyncGroup request and so is not expected to send heartbeats. */
export const isWaiting = ({ joining, syncing }: ClassicMember): boolean =>
  joining !== undefined || syncing !== undefined;

/** Selects the most preferred protocol among those that all members support. Earlier members win a tie. */
export function electProtocol(members: Iterable<Pick<ClassicMember, 'protocols'>>): string | undefined {
  const all = [...members];
  const votes = new Map<string, number>();
  for (const { protocols } of all) {
    const choice = protocols.find(({ name }) => all.every((each) => supportsProtocol(each.protocols, name)));
    if (choice) votes.set(choice.name, (votes.get(choice.name) ?? 0) + 1);
  }
  let winner: string | undefined;
  for (const [name, count] of votes)
    if (winner === undefined || count > (votes.get(winner) ?? 0)) winner = name;
  return winner;
}

export const supportsProtocol = (protocols: readonly MemberProtocol[], name: string): boolean =>
  protocols.some((each) => each.name === name);

export const metadataOf = ({ protocols }: Pick<ClassicMember, 'protocols'>, name: string): Uint8Array =>
  protocols.find((each) => each.name === name)?.metadata ?? NO_ASSIGNMENT;

export function sameProtocols(a: readonly MemberProtocol[], b: readonly MemberProtocol[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ name, metadata }, i) => name === b[i]?.name && sameBytes(metadata, b[i].metadata))
  );
}

/**
 * Checks whether a member's subscription is unchanged. For consumers only the topics are compared, because
 * other metadata, such as the owned partitions, changes with every restart.
 */
export function sameTopics(
  protocolType: string,
  before: readonly MemberProtocol[],
  after: readonly MemberProtocol[],
): boolean {
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return sameProtocols(before, after);
  return String(topicsOf(before)) === String(topicsOf(after));
}

/** Returns a member's subscribed topics, or an empty list if its metadata is not a consumer subscription. */
export function topicsOf([preferred]: readonly MemberProtocol[]): string[] {
  return (preferred && topicsInSubscription(preferred.metadata)?.sort()) ?? [];
}

const sameBytes = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && a.every((byte, i) => byte === b[i]);
