import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors.ts';
import {
  JoinGroup,
  type JoinGroupRequest,
  type JoinGroupResponse,
} from '../../protocol/messages/join-group.ts';
import {
  SyncGroup,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '../../protocol/messages/sync-group.ts';
import { rejectionFor } from '../../protocol/rejection.ts';
import { JoinRefusal } from './joining.ts';
import { type ClassicMember, type ClassicState, metadataOf } from './member.ts';

/** An answer to a request, which may have waited for it. */
export type Answer =
  | { readonly to: JoinGroupRequest; readonly response: JoinGroupResponse }
  | { readonly to: SyncGroupRequest; readonly response: SyncGroupResponse };

/** Refuses to let a member join. */
export function refusedJoin(request: JoinGroupRequest, error: KafkaError): Answer {
  const memberId = error instanceof JoinRefusal ? error.memberId : request.memberId;
  return { to: request, response: rejectionFor(JoinGroup, { ...request, memberId }, error) };
}

/**
 * The answers of one classic group to its members, whose requests wait until the others have joined and the
 * leader has assigned. An answered member has to be heard again within its session.
 */
export class Answers {
  #due: Answer[] = [];

  /** Returns the answers that are due, once. */
  take(): readonly Answer[] {
    const due = this.#due;
    this.#due = [];
    return due;
  }

  /** Welcomes a member to the current generation. */
  join(member: ClassicMember, state: ClassicState, skipAssignment: boolean, nowMs: number): void {
    const { joining, memberId, sessionTimeoutMs } = member;
    if (!joining) return;
    member.joining = undefined;
    member.isNew = false;
    member.expiresAtMs = nowMs + sessionTimeoutMs;
    this.#due.push({ to: joining, response: joinAnswer(state, memberId, skipAssignment) });
  }

  /** Hands a member its assignment, if it has asked for it. */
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

  refuseJoin(request: JoinGroupRequest, error: KafkaError): void {
    this.#due.push(refusedJoin(request, error));
  }

  refuseSync(member: ClassicMember, code: ErrorName): void {
    const { syncing } = member;
    member.syncing = undefined;
    if (syncing)
      this.#due.push({ to: syncing, response: rejectionFor(SyncGroup, syncing, new KafkaError(code)) });
  }

  /** Refuses whatever a member waits for. */
  refuse(member: ClassicMember, code: ErrorName): void {
    const { joining } = member;
    member.joining = undefined;
    if (joining) this.refuseJoin(joining, new KafkaError(code));
    this.refuseSync(member, code);
  }
}

/** The leader learns of all members, to assign for them. */
function joinAnswer(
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
