/** The rates and connections of end users, on a server whose time and connections the test controls. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type {
  Acceptor,
  ConnectionHandlers,
  ListenOptions,
  Timers,
} from '../../../src/core/platform/ports.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import {
  type Cost,
  END_USER_LIMITS,
  EndUserLimiter,
  type EndUserLimits,
} from '../../../src/core/security/end-user-limiter.ts';
import { PrincipalLogLimiter } from '../../../src/core/security/principal-log-limiter.ts';
import { BufferBudget } from '../../../src/core/transport/limits/buffer-budget.ts';
import { Groups } from '../../../src/core/transport/limits/groups.ts';
import { route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { recordingLogger } from './support/recording-logger.ts';

/** An event loop in virtual time. Handlers take time by advancing `nowMs`. */
class EventLoop implements Timers {
  nowMs = 0;
  readonly clock = { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs };
  #due: { readonly timer: number; readonly fn: () => void }[] = [];

  set(delayMs: number, fn: () => void) {
    const entry = { timer: this.nowMs + delayMs, fn };
    this.#due.splice(this.#due.findLastIndex(({ timer }) => timer <= entry.timer) + 1, 0, entry);
    return entry;
  }

  clear(timer: object): void {
    this.#due = this.#due.filter((entry) => entry !== timer);
  }

  soon(fn: () => void): void {
    this.set(0, fn);
  }

  async run(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;
    for (;;) {
      for (let ticks = 0; ticks < 8; ticks++) await undefined;
      const next = this.#due[0];
      if (next === undefined || Math.max(next.timer, this.nowMs) > endMs) break;
      this.#due.shift();
      this.nowMs = Math.max(this.nowMs, next.timer);
      next.fn();
    }
    this.nowMs = Math.max(this.nowMs, endMs);
  }
}

/** A handshake authenticates as the user in its `mechanism`, and a request's filter gives its ms and its error code. */
async function serve(limits: Partial<EndUserLimits> = {}, connectionsMax = 10_000) {
  const loop = new EventLoop();
  const { logger, lines } = recordingLogger();
  const ports = { clock: loop.clock, timers: loop, logger };
  let listening: ListenOptions | undefined;
  const network: Acceptor = {
    async listen(options) {
      listening = options;
      return { port: 1, close: async () => {} };
    },
  };
  const server = new RpcServer({
    ...ports,
    network,
    limits: { connectionsMax },
    requiresAuthentication: () => true,
    endUsers: {
      limiter: new EndUserLimiter({ ...ports, limits }),
      exist: () => true,
      userOf: ({ principal: { name } }) => (name === 'service' ? undefined : name),
      principalIn: () => undefined,
    },
    routes: [
      route(SaslHandshake, ({ mechanism: name }, { caller }) => {
        caller.identify({ type: 'User', name });
        return { errorCode: 0, mechanisms: [] };
      }),
      route(ListGroups, ({ statesFilter: [workMs, errorCode] }) => {
        loop.nowMs += Number(workMs);
        return { throttleTimeMs: 0, errorCode: Number(errorCode), groups: [] };
      }),
    ],
  });
  await server.listen({ host: '', port: 0 });
  let port = 0;
  const open = () => {
    const peer = {
      closedFor: undefined as string | undefined,
      responses: 0,
      errorCode: 0,
      onResponse: () => {},
      request: (workMs = 0, padding: string[] = []): void =>
        handlers?.onMessage(
          encodeRequest(ListGroups, 0, 1, null, {
            statesFilter: [`${workMs}`, `${peer.errorCode}`],
            typesFilter: padding,
          }),
        ),
      login: (mechanism: string) =>
        handlers?.onMessage(encodeRequest(SaslHandshake, 0, 1, null, { mechanism })),
    };
    const handlers: ConnectionHandlers | undefined = listening?.onConnection({
      remote: `192.0.2.1:${++port}`,
      bufferedBytes: 0,
      send: () => {
        peer.responses++;
        peer.onResponse();
      },
      setReading() {},
      close: (reason = '') => {
        peer.closedFor ??= reason;
        loop.soon(() => handlers?.onClose({ code: 'closed', message: reason }));
      },
    });
    return peer;
  };
  const connect = async (user: string) => {
    const peer = open();
    peer.login(user);
    await loop.run(0);
    peer.responses = 0;
    return peer;
  };
  /** Sends the next request as soon as the last has been served. */
  const flood = async (user: string, workMs: number, padding?: string[]) => {
    const peer = await connect(user);
    peer.onResponse = () => loop.set(0.1, () => peer.request(workMs, padding));
    loop.set(1, () => peer.request(workMs, padding));
    return peer;
  };
  return { loop, lines, open, connect, flood };
}

const times = async <Item>(count: number, make: (index: number) => Promise<Item>) => {
  const items: Item[] = [];
  for (let index = 0; index < count; index++) items.push(await make(index));
  return items;
};
const responsesOf = (peers: readonly { responses: number }[]) =>
  peers.reduce((sum, each) => sum + each.responses, 0);

test.each([
  ['endUserRequestRateMax', 10, 0, [], 200],
  ['endUserBytesPerSecMax', 10_000, 0, ['x'.repeat(2000)], 100],
  ['endUserWorkMsPerSecMax', 20, 10, [], 70],
] as const)(
  '%s holds over all connections of a user, and delays requests',
  async (key, value, workMs, padding, expected) => {
    const { loop, lines, flood } = await serve({ [key]: value, endUsersWorkMsPerSecMax: 1000 });
    const peers = await times(5, () => flood('ada', workMs, [...padding]));
    await loop.run(15_000);
    // The allowance of 15 seconds, and a burst of 5, or of 20 for work.
    expect(responsesOf(peers) / expected).toBeCloseTo(1, 1);
    expect(Math.min(...peers.map(({ responses }) => responses))).toBeGreaterThan(responsesOf(peers) / 10);
    expect(peers.filter(({ closedFor }) => closedFor)).toEqual([]);
    expect(lines.map(({ message }) => message).filter((message) => message.endsWith(key))).toEqual(
      Array(10).fill(`An end user has reached limits.${key}`),
    );
  },
);

test('a service is not limited', async () => {
  const { loop, flood } = await serve({ endUserRequestRateMax: 1 });
  const service = await flood('service', 10);
  await loop.run(2000);
  expect(service.responses).toBeGreaterThan(190);
});

test('an ordinary user waits for at most a few requests of 40 who use all the work that they can', async () => {
  const { loop, connect, flood } = await serve();
  const ada = await connect('ada');
  const abusers = await times(120, (index) => flood(`abuser-${index % 40}`, 2));
  await loop.run(4000);
  const before = responsesOf(abusers);
  const delays: number[] = [];
  const ask = () => {
    const dueMs = loop.nowMs + 37;
    ada.onResponse = () => {
      delays.push(loop.nowMs - dueMs);
      ask();
    };
    loop.set(37, () => ada.request(0.1));
  };
  ask();
  await loop.run(4000);
  expect(delays.length).toBeGreaterThan(80);
  expect(delays.toSorted((a, b) => a - b).at(-2)).toBeLessThan(10);
  expect((responsesOf(abusers) - before) * 2).toBeLessThan(
    4 * END_USER_LIMITS.endUsersWorkMsPerSecMax * 1.05,
  );
});

test('users who stay busy share a tenth of the shared limit, in turns that more connections do not multiply', async () => {
  const { loop, flood } = await serve();
  const crowded = await times(50, () => flood('crowded', 10));
  const others = await times(4, (index) => flood(`user-${index}`, 10));
  await loop.run(10_000);
  for (const peer of [...crowded, ...others]) peer.responses = 0;
  await loop.run(10_000);
  expect(responsesOf([...crowded, ...others])).toBeLessThanOrEqual(52);
  expect(responsesOf(crowded)).toBeLessThanOrEqual(11);
  expect(Math.min(...others.map(({ responses }) => responses))).toBeGreaterThanOrEqual(9);
});

test.each([
  ['GROUP_AUTHORIZATION_FAILED', 10],
  ['COORDINATOR_NOT_AVAILABLE', 50],
  ['BROKER_NOT_AVAILABLE', 50],
] as const)('users whose requests keep failing with %s share %i ms per second', async (error, cap) => {
  const { loop, flood } = await serve();
  const failing = await times(3, (index) => flood(`user-${index}`, 1));
  for (const peer of failing) peer.errorCode = ERROR_CODE[error];
  await loop.run(5000);
  const before = responsesOf(failing);
  await loop.run(4000);
  expect((responsesOf(failing) - before) / 4 / cap).toBeCloseTo(1, 1);
});

test('many accounts that each do little share one limit in turn, and leave the rest to services', async () => {
  const { loop, connect } = await serve({ endUsersWorkMsPerSecMax: 100 });
  const users = await times(600, (index) => connect(`user-${index}`));
  const service = await connect('service');
  for (const [index, user] of users.entries()) loop.set(index, () => user.request(1));
  await loop.run(2000);
  expect(responsesOf(users)).toBeLessThan(250);
  service.request();
  await loop.run(2);
  expect(service.responses).toBe(1);
  expect(users.findIndex(({ responses }) => responses === 0)).toBe(responsesOf(users));
  await loop.run(4100);
  expect(responsesOf(users)).toBe(600);
});

test.each([
  ['is not delayed on a node with time to spare', 0.1, 1, 8, undefined],
  ['is delayed on a loaded node', 0.9, 1, 15, 'endUsersWorkMsPerSecMax'],
  ['does not pay for the time that other processes have', 1, 0.1, 20, undefined],
])('a busy user %s', (_, utilization, cpuShare, workMs, limit) => {
  const loop = new EventLoop();
  const threadLoad = () => ({ utilization, cpuShare });
  const limiter = new EndUserLimiter({ clock: loop.clock, logger: recordingLogger().logger, threadLoad });
  for (; loop.nowMs < 30_000; loop.nowMs += 100)
    for (const user of ['ada', 'bob']) limiter.charge(user, { workMs });
  expect(limiter.delayOf('ada')?.limit).toBe(limit);
});

/** Returns a limiter whose load the test sets, and a function that repeats a charge every 100 ms. */
function loadedLimiter(utilization: number) {
  const loop = new EventLoop();
  const load = { utilization, cpuShare: 1 };
  const { logger } = recordingLogger();
  const limiter = new EndUserLimiter({ clock: loop.clock, logger, threadLoad: () => load });
  const repeat = (durationMs: number, user: string, cost: Cost = {}) => {
    for (const endMs = loop.nowMs + durationMs; loop.nowMs < endMs; loop.nowMs += 100)
      limiter.charge(user, cost);
  };
  return { limiter, load, repeat };
}

test.each([
  ['endUserRecordBytesMax', 0.3, true],
  ['endUserConnectionsMax', 0.3, true],
  ['endUserRecordBytesMax', 0.1, false],
  ['endUserRequestRateMax', 0.3, false],
  ['endUsersBufferBytesMax', 0.3, false],
] as const)('a user who keeps reaching %s at a load of %d is capped: %s', (limit, load, isCapped) => {
  const { limiter, repeat } = loadedLimiter(load);
  const waitsAfterWork = () => {
    repeat(1000, 'eve', { workMs: 2 });
    return limiter.delayOf('eve') !== undefined;
  };
  repeat(3000, 'eve');
  for (let count = 0; count < 1000; count++) limiter.report('eve', limit);
  expect([waitsAfterWork(), limiter.delayOf('ada')]).toEqual([isCapped, undefined]);
  repeat(60_000, 'eve');
  expect(waitsAfterWork()).toBe(false);
});

test('a pause of a few seconds does not restore the full rate of busy users', () => {
  const { limiter, load, repeat } = loadedLimiter(0.9);
  const waitsAfterPause = (pauseMs: number) => {
    repeat(pauseMs, 'eve');
    limiter.charge('eve', { workMs: 19 });
    return limiter.delayOf('eve') !== undefined;
  };
  repeat(30_000, 'eve', { workMs: 4 });
  load.utilization = 0.1;
  expect([waitsAfterPause(3000), waitsAfterPause(15_000)]).toEqual([true, false]);
});

test('round trips make a user busy only beyond the rate of an interactive page', () => {
  const { limiter, repeat } = loadedLimiter(0.9);
  repeat(30_000, 'ada', { roundTrips: 2 });
  expect(limiter.rankOf('ada')).toBe(0);
  repeat(30_000, 'eve', { roundTrips: 20 });
  expect(limiter.delayOf('eve')).toMatchObject({ limit: 'endUsersWorkMsPerSecMax', isLightUser: false });
});

test('an idle user is not named as the cause of the shared limit', () => {
  const { logger, lines } = recordingLogger();
  const limiter = new EndUserLimiter({ clock: new EventLoop().clock, logger });
  for (let count = 0; count < 3; count++) limiter.charge('eve', { workMs: 50 });
  for (const user of ['idle', 'eve']) limiter.report(user, 'endUsersWorkMsPerSecMax');
  expect(lines.map(({ fields }) => 'principal' in fields && fields.principal)).toEqual([false, 'eve']);
});

test('100,000 principals do not make the limiter forget the debt of one that keeps asking', () => {
  const { clock } = new EventLoop();
  const limiter = new EndUserLimiter({ clock, logger: recordingLogger().logger });
  for (const user of ['idle', 'busy']) limiter.charge(user, { requests: 10_000 });
  for (let index = 0; index < 100_000; index++) {
    limiter.charge(`user-${index}`, { requests: 1 });
    if (index % 10_000 === 0) expect(limiter.delayOf('busy')?.limit).toBe('endUserRequestRateMax');
  }
  // The memory is bounded, so some balance must have gone.
  expect(limiter.delayOf('idle')).toBeUndefined();
});

test('a flood before authentication is delayed, but not the logins from the same address', async () => {
  const { loop, open, connect } = await serve({ endUserRequestRateMax: 1 });
  const stranger = open();
  for (let count = 0; count < 100; count++) stranger.request();
  await loop.run(10);
  expect(stranger.responses).toBeLessThan(10);
  const office = await times(300, (index) => connect(`user-${index}`));
  for (const user of office) user.request();
  await loop.run(0);
  expect(responsesOf(office)).toBe(300);
});

test('a user has a limited number of connections', async () => {
  const { connect } = await serve({ endUserConnectionsMax: 3 });
  const tabs = await times(4, () => connect('ada'));
  const refusal = "exceeded the server's limits.endUserConnectionsMax (3)";
  expect(tabs.map(({ closedFor }) => closedFor)).toEqual([undefined, undefined, undefined, refusal]);
  expect((await connect('bob')).closedFor).toBeUndefined();
});

test('when end users have all their connections, they are shared evenly, and services still have room', async () => {
  const { loop, open, connect } = await serve({}, 20);
  const isOpen = ({ closedFor }: { closedFor: string | undefined }) => closedFor === undefined;
  const greedy = await times(20, () => connect('greedy'));
  expect(greedy.filter(isOpen)).toHaveLength(16);
  const others = await times(30, (index) => connect(`user-${index}`));
  expect([greedy.filter(isOpen).length, others.filter(isOpen).length]).toEqual([1, 15]);
  expect(others.at(-1)?.closedFor).toContain('limits.endUsersConnectionsPercentMax (80)');
  // Sockets that never authenticate cannot take the rest.
  for (let count = 0; count < 50; count++) open();
  const services = await times(4, () => connect('service'));
  for (const service of services) service.request();
  await loop.run(0);
  expect([services.filter(isOpen).length, responsesOf(services)]).toEqual([4, 4]);
  expect([...greedy, ...others].filter(isOpen)).toHaveLength(16);
});

test('full buffers close a connection of the user who holds the most, and never one of a service', () => {
  const budget = new BufferBudget({
    bytesMax: 1000,
    endUsersBytesMax: 100,
    logger: recordingLogger().logger,
  });
  const ended: string[] = [];
  const hold = (user: string | undefined, bytes: number) => {
    const share = budget.open('', (reason) => ended.push(`${user} ${bytes}: ${reason}`));
    share.restrict(user === undefined ? undefined : { user, onEvicted: () => 'the limit' });
    share.hold(bytes);
  };
  hold(undefined, 800);
  for (const bytes of [20, 21, 20]) hold('spreader', bytes);
  hold('ada', 40);
  expect(ended).toEqual(["spreader 21: the server's buffers for end users are full: the limit"]);
  expect(budget.heldBytes).toBe(880);
});

test('log lines are limited for each principal and for all, and every suppressed line is counted', async () => {
  const loop = new EventLoop();
  const { logger, lines } = recordingLogger();
  const limiter = new PrincipalLogLimiter({ clock: loop.clock, timers: loop, logger });
  const admitted = (count: number, principalOf: (index: number) => string) =>
    Array.from({ length: count }, (_, index) => limiter.admit(principalOf(index), 'Denied')).filter(Boolean)
      .length;
  expect([admitted(20_000, () => 'eve'), admitted(1, () => 'ada')]).toEqual([10, 1]);
  expect(admitted(100_000, (index) => `user-${index}`)).toBe(489);
  await loop.run(30_000);
  expect(lines.map(({ fields }) => fields)).toEqual([
    { line: 'Denied', principal: 'eve', suppressed: 19_990 },
    { line: 'Denied', suppressed: 99_511 },
  ]);
  expect(admitted(1, () => 'eve')).toBe(1);
});

test('groups know their largest after any changes', async () => {
  const changes = fc.array(fc.tuple(fc.boolean(), fc.constantFrom('a', 'b', 'c'), fc.nat(5)), {
    size: 'medium',
  });
  await fc.assert(
    fc.property(changes, (all) => {
      const groups = new Groups<string>();
      const model = new Set<string>();
      for (const [isAdded, owner, index] of all) {
        groups[isAdded ? 'add' : 'delete'](owner, owner + index);
        model[isAdded ? 'add' : 'delete'](owner + index);
      }
      const of = (owner = '-') => [...model].filter((item) => item.startsWith(owner));
      const largest = Math.max(...['a', 'b', 'c'].map((owner) => of(owner).length));
      const items = of(groups.oldestOfLargest?.[0]);
      expect([groups.size, groups.largestSize, items.length]).toEqual([model.size, largest, largest]);
      expect(groups.oldestOfLargest).toBe(items[0]);
    }),
  );
});
