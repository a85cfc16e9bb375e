import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ClassicGroup } from '../../../../../src/core/cluster/coordinator/classic/classic-group.ts';
import type { DelayedResponse } from '../../../../../src/core/cluster/coordinator/classic/responses.ts';
import { ERROR_CODE, KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import type {
  JoinGroupRequest,
  JoinGroupResponse,
} from '../../../../../src/core/protocol/messages/join-group.ts';
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../../../src/core/protocol/messages/sync-group.ts';
import { LIMITS } from './support.ts';

const CLIENTS = 4;
const TICK_MS = 100;

/** A minimal classic client. It joins, syncs, and sends heartbeats until it receives an error. */
class Client {
  readonly name: string;
  readonly instanceId: string | null;
  memberId = '';
  generation = -1;
  /** The pending request, or undefined while the client consumes. */
  pendingRequest: JoinGroupRequest | SyncGroupRequest | undefined;
  assignment: string | undefined;
  /** If this client is the group leader, the members for which it must still send an assignment. */
  assigns: readonly string[] = [];
  isGone = false;

  constructor(name: string, instanceId: string | null) {
    this.name = name;
    this.instanceId = instanceId;
  }
}

class World {
  readonly group = new ClassicGroup(LIMITS);
  readonly clients: Client[] = [];
  /** The leader of each generation. `assigned` holds its assignments, by generation and member id. */
  readonly leaders = new Map<number, string>();
  readonly assigned = new Map<string, string>();
  nowMs = 0;
  #ids = 0;

  start(instanceId: string | null): void {
    this.clients.push(new Client(`c${++this.#ids}`, instanceId));
  }

  /** Sends the client's next request: JoinGroup, SyncGroup or Heartbeat. */
  act(client: Client): void {
    if (client.isGone || client.pendingRequest) return;
    if (client.generation < 0) this.#join(client);
    else if (client.assignment === undefined) this.#sync(client, client.assigns);
    else this.#beat(client);
  }

  commit(client: Client, generation: number): string {
    const { memberId, instanceId: groupInstanceId } = client;
    return this.#codeOf(() =>
      this.group.checkCommit({ memberId, groupInstanceId, generationIdOrMemberEpoch: generation }),
    );
  }

  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += TICK_MS;
      if (this.group.dueMs <= this.nowMs) this.group.tick(this.nowMs);
      this.deliver();
    }
  }

  deliver(): void {
    for (const delayed of this.group.takeEffects().responses) {
      const client = this.clients.find(({ pendingRequest }) => pendingRequest === delayed.to);
      if (!client || client.isGone) continue;
      client.pendingRequest = undefined;
      if (isJoin(delayed)) this.#joined(client, delayed.response);
      else this.#synced(client, delayed.response);
    }
  }

  #join(client: Client): void {
    const request: JoinGroupRequest = {
      groupId: 'g',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 20_000,
      memberId: client.memberId,
      groupInstanceId: client.instanceId,
      protocolType: 'consumer',
      protocols: [{ name: 'even', metadata: new TextEncoder().encode(client.name) }],
    };
    client.pendingRequest = request;
    client.assignment = undefined;
    const clientInfo = { clientId: client.name, clientHost: 'h', connectionId: 1, usesServerTimeouts: false };
    const newMemberId = `${client.name}-${++this.#ids}`;
    this.group.join(
      { request, client: clientInfo, newMemberId, requiresKnownMemberId: true, canSkipAssignment: true },
      this.nowMs,
    );
    this.deliver();
  }

  #joined(client: Client, response: JoinGroupResponse): void {
    if (response.errorCode === ERROR_CODE.MEMBER_ID_REQUIRED) {
      client.memberId = response.memberId;
      return;
    }
    if (response.errorCode !== ERROR_CODE.NONE) {
      this.#restart(client, response.errorCode);
      return;
    }
    const { generationId, leader, members, memberId } = response;
    client.memberId = memberId;
    client.generation = generationId;
    if (!response.skipAssignment) {
      const known = this.leaders.get(generationId) ?? leader;
      expect(leader, `one leader in generation ${generationId}`).toBe(known);
      this.leaders.set(generationId, leader);
    }
    // The leader sends its assignment in a later step, so other requests and timeouts can occur in between.
    client.assigns =
      leader === memberId && !response.skipAssignment ? members.map((each) => each.memberId) : [];
    for (const each of client.assigns)
      this.assigned.set(`${generationId} ${each}`, `${each} in ${generationId}`);
  }

  #sync(client: Client, memberIds: readonly string[]): void {
    const { generation } = client;
    const request: SyncGroupRequest = {
      groupId: 'g',
      generationId: generation,
      memberId: client.memberId,
      groupInstanceId: client.instanceId,
      protocolType: null,
      protocolName: null,
      assignments: memberIds.map((memberId) => ({
        memberId,
        assignment: new TextEncoder().encode(`${memberId} in ${generation}`),
      })),
    };
    client.pendingRequest = request;
    const code = this.#codeOf(() => this.group.sync(request, this.nowMs));
    if (code !== 'NONE') {
      client.pendingRequest = undefined;
      this.#restart(client, ERROR_CODE[code as keyof typeof ERROR_CODE]);
    }
    this.deliver();
  }

  #synced(client: Client, { errorCode, assignment }: SyncGroupResponse): void {
    if (errorCode !== ERROR_CODE.NONE) {
      this.#restart(client, errorCode);
      return;
    }
    client.assignment = new TextDecoder().decode(assignment);
    // A restarted static member keeps its previous assignment.
    if (client.instanceId !== null) return;
    expect(client.assignment).toBe(this.assigned.get(`${client.generation} ${client.memberId}`) ?? '');
  }

  #beat(client: Client): void {
    const { memberId, generation: generationId, instanceId: groupInstanceId } = client;
    const code = this.#codeOf(() =>
      this.group.heartbeat({ memberId, generationId, groupInstanceId }, this.nowMs),
    );
    if (code !== 'NONE') this.#restart(client, ERROR_CODE[code as keyof typeof ERROR_CODE]);
  }

  /** Makes the client rejoin, as a new member if the group no longer knows its id. */
  #restart(client: Client, errorCode: number): void {
    client.generation = -1;
    client.assignment = undefined;
    if (errorCode === ERROR_CODE.FENCED_INSTANCE_ID) client.isGone = true;
    if (errorCode === ERROR_CODE.UNKNOWN_MEMBER_ID) client.memberId = '';
  }

  #codeOf(act: () => void): string {
    try {
      act();
      return 'NONE';
    } catch (error) {
      if (error instanceof KafkaError) return error.code;
      throw error;
    }
  }
}

const isJoin = (delayed: DelayedResponse): delayed is Extract<DelayedResponse, { to: JoinGroupRequest }> =>
  'protocols' in delayed.to;

const step = fc.oneof(
  { weight: 12, arbitrary: fc.record({ act: fc.nat(CLIENTS) }) },
  { weight: 4, arbitrary: fc.record({ passMs: fc.constantFrom(100, 1000, 5000, 21_000) }) },
  { weight: 2, arbitrary: fc.record({ crash: fc.nat(CLIENTS) }) },
  { weight: 2, arbitrary: fc.record({ start: fc.constantFrom(null, null, 'one') }) },
  { weight: 1, arbitrary: fc.record({ leave: fc.nat(CLIENTS) }) },
);

test('under random joins, leaves and timeouts, members of a generation agree and the group stabilizes', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const world = new World();
      const pick = (index: number) => {
        const alive = world.clients.filter(({ isGone }) => !isGone);
        return alive[index % Math.max(1, alive.length)];
      };
      world.start(null);
      for (const each of steps) {
        if ('start' in each && world.clients.filter(({ isGone }) => !isGone).length < CLIENTS)
          world.start(each.start);
        if ('passMs' in each) world.pass(each.passMs);
        const client = 'act' in each ? pick(each.act) : undefined;
        if (client) {
          world.act(client);
          const stale = world.commit(client, client.generation - 1);
          if (client.generation > 0) expect(stale).not.toBe('NONE');
        }
        const crashed = 'crash' in each ? pick(each.crash) : undefined;
        if (crashed) crashed.isGone = true;
        const leaving = 'leave' in each ? pick(each.leave) : undefined;
        if (leaving && !leaving.pendingRequest && leaving.generation >= 0) {
          const { memberId, instanceId: groupInstanceId } = leaving;
          leaving.isGone = true;
          try {
            world.group.leave({ memberId, groupInstanceId }, world.nowMs);
          } catch (error) {
            expect(error).toBeInstanceOf(KafkaError);
          }
          world.deliver();
        }
      }
      // Run long enough for crashed members to expire and for the others to rejoin.
      for (let round = 0; round < 120; round++) {
        for (const client of world.clients) world.act(client);
        world.pass(1000);
      }
      const alive = world.clients.filter(({ isGone }) => !isGone);
      const generations = new Set(alive.map(({ generation }) => generation));
      expect(generations.size, 'all in one generation').toBeLessThanOrEqual(1);
      for (const { assignment, name } of alive) expect(assignment, name).toBeDefined();
      expect([...world.group.state.members]).toHaveLength(alive.length);
    }),
    { numRuns: 300 },
  );
});
