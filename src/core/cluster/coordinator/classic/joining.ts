/** Validates JoinGroup requests and builds classic members from them. */

import { registerTwin } from '../../../platform/process/twin-classes.ts';
import { type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import type { JoinGroupRequest } from '../../../protocol/messages/join-group.ts';
import type { ClientInfo } from '../decision.ts';
import { type ClassicMember, type MemberProtocol, supportsProtocol } from './member.ts';

/** A JoinGroup request and the capabilities of the client that sent it. */
export interface JoinContext {
  readonly request: JoinGroupRequest;
  readonly client: ClientInfo;
  /** The member id to assign if the JoinGroup request has an empty member id. */
  readonly newMemberId: string;
  /**
   * True if the client can handle MEMBER_ID_REQUIRED by repeating its JoinGroup with the issued member id.
   * The member is added only on that second request, so a lost first response leaves no unused member in the
   * group.
   */
  readonly requiresKnownMemberId: boolean;
  /** True if the client supports `skipAssignment` in the JoinGroup response (KIP-814). */
  readonly canSkipAssignment: boolean;
}

/** A JoinGroup error whose response carries a different member id than the request. */
export class JoinRejection extends KafkaError {
  readonly memberId: string;

  constructor(code: ErrorName, memberId: string) {
    super(code);
    this.memberId = memberId;
  }
}
registerTwin('JoinRejection', JoinRejection);

/** Throws unless the member has the group's protocol type and shares a protocol with all other members. */
export function checkProtocols(
  { protocolType, protocols }: JoinGroupRequest,
  others: readonly { readonly protocols: readonly MemberProtocol[] }[],
  groupsType: string,
): void {
  const isSupported = ({ name }: MemberProtocol) =>
    others.every((each) => supportsProtocol(each.protocols, name));
  if (protocolType === '' || protocolType !== groupsType || !protocols.some(isSupported))
    throw new KafkaError('INCONSISTENT_GROUP_PROTOCOL');
}

/** The fields of a member that are preserved when it rejoins. */
type PreservedFields = Pick<
  ClassicMember,
  'memberId' | 'instanceId' | 'clientId' | 'clientHost' | 'assignment' | 'syncing' | 'hasSynced'
>;

/** Returns the member updated from its JoinGroup request, which stays pending until the join completes. */
export function joined(known: PreservedFields, request: JoinGroupRequest, nowMs: number): ClassicMember {
  const { sessionTimeoutMs, rebalanceTimeoutMs, protocols } = request;
  return {
    ...known,
    sessionTimeoutMs,
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
    protocols,
    joining: request,
    isNew: false,
    expiresAtMs: nowMs + sessionTimeoutMs,
  };
}
