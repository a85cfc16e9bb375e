import { ClassicGroup } from '../../../../../src/core/cluster/coordinator/classic/classic-group.ts';
import { KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import type {
  JoinGroupRequest,
  JoinGroupResponse,
} from '../../../../../src/core/protocol/messages/join-group.ts';
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../../../src/core/protocol/messages/sync-group.ts';

export const LIMITS = {
  groupMembersMax: 5,
  groupInitialRebalanceDelayMs: 3_000,
  groupNewMemberTimeoutMs: 300_000,
};
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytes = (written: string) => new TextEncoder().encode(written);

interface JoinOptions {
  readonly memberId?: string;
  readonly instanceId?: string;
  readonly protocols?: readonly string[];
  readonly requiresKnownMemberId?: boolean;
  readonly canSkipAssignment?: boolean;
}

/** A classic group with scripted clients and a manual clock. */
export class GroupUnderTest {
  nowMs = 0;
  group = new ClassicGroup(LIMITS);
  readonly responses = new Map<object, JoinGroupResponse | SyncGroupResponse>();
  stored = 0;
  #ids = 0;

  /** Sends JoinGroup. The result exposes the response once it is available. */
  join(name: string, options: JoinOptions = {}) {
    const {
      memberId = name,
      instanceId = null,
      protocols = ['range'],
      requiresKnownMemberId = false,
    } = options;
    const request: JoinGroupRequest = {
      groupId: 'g',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 60_000,
      memberId,
      groupInstanceId: instanceId,
      protocolType: 'consumer',
      protocols: protocols.map((each) => ({ name: each, metadata: bytes(`${name} speaks ${each}`) })),
    };
    this.group.join(
      {
        request,
        requiresKnownMemberId,
        canSkipAssignment: options.canSkipAssignment ?? true,
        client: { clientId: name, clientHost: 'host', connectionId: 0, usesServerTimeouts: true },
        newMemberId: memberId === '' ? `${name}-${++this.#ids}` : memberId,
      },
      this.nowMs,
    );
    return this.#responseTo(request);
  }

  /** Joins as a new member whose client does not support MEMBER_ID_REQUIRED. */
  joinAsNew(name: string, options: JoinOptions = {}) {
    return this.join(name, { memberId: '', ...options });
  }

  sync(memberId: string, generationId: number, assignments: Readonly<Record<string, string>> = {}) {
    const request: SyncGroupRequest = {
      groupId: 'g',
      generationId,
      memberId,
      groupInstanceId: null,
      protocolType: null,
      protocolName: null,
      assignments: Object.entries(assignments).map(([id, assignment]) => ({
        memberId: id,
        assignment: bytes(assignment),
      })),
    };
    this.group.sync(request, this.nowMs);
    const pending = this.#responseTo<SyncGroupResponse>(request);
    return {
      get assignment() {
        return pending.response && text(pending.response.assignment);
      },
      get errorCode() {
        return pending.response?.errorCode;
      },
    };
  }

  /** Sends a heartbeat and returns the name of its error code. */
  heartbeat(memberId: string, generationId: number, instanceId: string | null = null): string {
    return this.errorNameOf(() =>
      this.group.heartbeat({ memberId, generationId, groupInstanceId: instanceId }, this.nowMs),
    );
  }

  errorNameOf(act: () => void): string {
    try {
      act();
      return 'NONE';
    } catch (error) {
      if (error instanceof KafkaError) return error.code;
      throw error;
    } finally {
      this.#take();
    }
  }

  leave(memberId: string, instanceId: string | null = null): string {
    return this.errorNameOf(() => this.group.leave({ memberId, groupInstanceId: instanceId }, this.nowMs));
  }

  /** Advances the clock in 100 ms ticks. Returns the ids of the members whose sessions expired. */
  pass(ms: number): string[] {
    const silent: string[] = [];
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs = Math.min(endMs, this.nowMs + 100);
      if (this.group.dueMs <= this.nowMs) silent.push(...this.group.tick(this.nowMs));
      this.#take();
    }
    return silent;
  }

  #take(): void {
    const { responses, mustStore } = this.group.takeEffects();
    if (mustStore) this.stored++;
    for (const { to, response } of responses) this.responses.set(to, response);
  }

  #responseTo<Response = JoinGroupResponse>(request: object) {
    this.#take();
    const { responses } = this;
    return {
      request,
      get response() {
        return responses.get(request) as Response | undefined;
      },
    };
  }
}
