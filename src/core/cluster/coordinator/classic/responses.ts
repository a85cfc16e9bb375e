import { ERROR_CODE, type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import { rejectionFor } from '../../../protocol/errors/rejection.ts';
import {
  JoinGroup,
  type JoinGroupRequest,
  type JoinGroupResponse,
} from '../../../protocol/messages/join-group.ts';
import {
  SyncGroup,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '../../../protocol/messages/sync-group.ts';
import { JoinRejection } from './joining.ts';
import { type ClassicMember, type ClassicState, metadataOf } from './member.ts';

/** A JoinGroup or SyncGroup response, paired with the request that is waiting for it. */
export type DelayedResponse =
  | { readonly to: JoinGroupRequest; readonly response: JoinGroupResponse }
  | { readonly to: SyncGroupRequest; readonly response: SyncGroupResponse };

/** Builds the error response to a JoinGroup request. */
export function rejectedJoin(request: JoinGroupRequest, error: KafkaError): DelayedResponse {
  const memberId = error instanceof JoinRejection ? error.memberId : request.memberId;
  return { to: request, response: rejectionFor(JoinGroup, { ...request, memberId }, error) };
}

/**
 * Collects a classic group's JoinGroup and SyncGroup responses, which are delayed until all members have
 * joined or the leader has sent the assignment. A successful response restarts the member's session timeout.
 */
export class PendingResponses {
  #due: DelayedResponse[] = [];

  /** Removes and returns the responses that are ready to send. */
  take(): readonly DelayedResponse[] {
    const due = this.#due;
    this.#due = [];
    return due;
  }

  /** Completes a member's pending JoinGroup request with the current generation. */
  join(member: ClassicMember, state: ClassicState, skipAssignment: boolean, nowMs: number): void {
    const { joining, memberId, sessionTimeoutMs } = member;
    if (!joining) return;
    member.joining = undefined;
    member.isNew = false;
    member.expiresAtMs = nowMs + sessionTimeoutMs;
    this.#due.push({ to: joining, response: joinResponse(state, memberId, skipAssignment) });
  }

  /** Completes a member's pending SyncGroup request, if any, with its assignment. */
  sync(member: ClassicMember, { protocolType, protocolName }: ClassicState, nowMs: number): void {
    const { syncing, assignment, sessionTimeoutMs } = member;
    if (!syncing) return;
    member.syncing = undefined;
    member.expiresAtMs = nowMs + sessionTimeoutMs;
    const response = {
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      protocolType,
      protocolName,
      assignment,
    };
    this.#due.push({ to: syncing, response });
  }

  rejectJoin(request: JoinGroupRequest, error: KafkaError): void {
    this.#due.push(rejectedJoin(request, error));
  }

  rejectSync(member: ClassicMember, code: ErrorName): void {
    const { syncing } = member;
    member.syncing = undefined;
    if (syncing)
      this.#due.push({ to: syncing, response: rejectionFor(SyncGroup, syncing, new KafkaError(code)) });
  }

  /** Fails a member's pending JoinGroup and SyncGroup requests. */
  reject(member: ClassicMember, code: ErrorName): void {
    const { joining } = member;
    member.joining = undefined;
    if (joining) this.rejectJoin(joining, new KafkaError(code));
    this.rejectSync(member, code);
  }
}

/**
 * Builds a JoinGroup response. Only the leader receives the member list, which it needs to compute the
 * assignment.
 */
function joinResponse(
  { generation, protocolType, protocolName, leaderId, members }: ClassicState,
  memberId: string,
  skipAssignment: boolean,
): JoinGroupResponse {
  const isLeader = memberId === leaderId;
  const all = Array.from(members, (member) => ({
    memberId: member.memberId,
    groupInstanceId: member.instanceId,
    metadata: metadataOf(member, protocolName ?? ''),
  }));
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    generationId: generation,
    protocolType,
    protocolName: protocolName ?? '',
    leader: leaderId ?? '',
    skipAssignment: isLeader && skipAssignment,
    memberId,
    members: isLeader ? all : [],
  };
}
