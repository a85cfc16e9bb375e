/** The start, the health and the shutdown of a service. */
import { type INestApplication, Logger, type Type } from '@nestjs/common';
import { NestApplicationContext, NestFactory } from '@nestjs/core';
import { EventPattern, MessagePattern } from '@nestjs/microservices';
import { lastValueFrom } from 'rxjs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import {
  ClientOdradek,
  checkHealth,
  OdradekRecord,
  ServerOdradek,
} from '../../../src/integrations/nest/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { loggerInto, moduleOf, type Route, startService } from './service.ts';

const PASSWORD = 'a long test password';
let cluster: TestCluster;

beforeAll(async () => {
  const security = { acls: true, superUsers: ['User:ANONYMOUS'], clusterSecret: 's'.repeat(32) };
  cluster = await startCluster({ config: { security } });
});
afterAll(() => cluster.stop());

/** Creates a user who may do everything with the topics and groups whose names start like its own, except one thing. */
async function userWithout(
  name: string,
  operation: 'read' | 'write',
  resource: 'topic' | 'group',
  denied: string,
) {
  const admin = cluster.client().admin();
  const principal = `User:${name}`;
  const all = { principal, operation: 'all', permission: 'allow', pattern: 'prefixed' } as const;
  const denial = { principal, operation, resource, name: denied, permission: 'deny' } as const;
  await admin.setPassword(name, PASSWORD);
  await admin.createAcls([
    { ...all, resource: 'topic', name: name },
    { ...all, resource: 'topic', name: `dlq.${name}` },
    { ...all, resource: 'group', name: name },
    denial,
  ]);
  return {
    client: { bootstrap: cluster.bootstrap, sasl: { username: name, password: PASSWORD } },
    deny: () => admin.createAcls([denial]),
    allow: () => admin.deleteAcls(denial),
  };
}

test.each([
  ['a', 'write', 'topic', 'a.dead-events', false],
  ['b', 'read', 'topic', 'b.event', false],
  ['c', 'read', 'group', 'c', false],
  ['e', 'write', 'topic', 'e.inbox', true],
  ['f', 'read', 'group', 'f.inbox', true],
  ['g', 'read', 'topic', 'g.ask.requests', true],
  ['h', 'write', 'topic', 'h.ask.requests.replies', true],
] as const)(
  'with failFast, %s fails to listen without %s on the %s %s',
  async (group, operation, type, name, inbox) => {
    const { client, allow } = await userWithout(group, operation, type, name);
    const routes: Route[] = [
      [EventPattern(`${group}.event`), () => {}],
      [MessagePattern(`${group}.ask`), () => 42],
    ];
    const start = () => startService({ client, group, inbox, failFast: true }, routes);
    await expect(start().then(({ app }) => app.close())).rejects.toMatchObject({
      code: `${type.toUpperCase()}_AUTHORIZATION_FAILED`,
    });
    await allow();
    await using app = await start();
    expect(await app.send(`${group}.ask`, 1)).toEqual([42]);
    expect(await checkHealth('bus', app.server, { timeoutMs: 20_000 })).toEqual({ bus: { status: 'up' } });
  },
);

test('with failFast, one error names every permission that a service lacks', async () => {
  const { client } = await userWithout('i', 'read', 'topic', 'i.event');
  const routes: Route[] = [[EventPattern('i.event'), () => {}]];
  await expect(startService({ client, group: 'other', failFast: true }, routes)).rejects.toThrow(
    /^User:i is not authorized for .*read on the group other, write on the topic other.dead-events; .* run: odradek acls grant User:i nest other --read i.event$/,
  );
  const bus = new ClientOdradek({ client });
  onTestFinished(() => bus.close());
  await expect(lastValueFrom(bus.emit('foreign', 1))).rejects.toThrow(/allow User:i write --topic foreign$/);
});

test('with failFast, a service without events fails to listen with wrong credentials', async () => {
  const client = { bootstrap: cluster.bootstrap, sasl: { username: 'nobody', password: PASSWORD } };
  const routes: Route[] = [[MessagePattern('ask'), () => 42]];
  await expect(startService({ client, group: 'a', failFast: true }, routes)).rejects.toMatchObject({
    code: 'SASL_AUTHENTICATION_FAILED',
  });
  await using app = await startService({ client, group: 'a' }, routes);
  expect((await checkHealth('bus', app.server)).bus.status).toBe('down');
});

test('an event that cannot be stored waits for the grant, and no event runs again meanwhile', async () => {
  const { client, allow, deny } = await userWithout('mail', 'write', 'topic', 'mail.dead-events');
  const calls: string[] = [];
  const handle = (name: string) =>
    calls.push(name) && name === 'bad' && Promise.reject(new Error('no mailbox'));
  await using app = await startService({ client, group: 'mail' }, [[EventPattern('mail.signup'), handle]]);
  const health = async () => (await checkHealth('bus', app.server, { timeoutMs: 20_000 })).bus;
  for (const [name, key] of [
    ['bad', 'a'],
    ['behind', 'a'],
    ['good', 'b'],
  ])
    await app.emit('mail.signup', new OdradekRecord(name, { key }));
  await expect.poll(() => calls).toContain('good');
  await expect
    .poll(() => app.logged.filter((line) => /User:mail may not write/.test(line)).length)
    .toBeGreaterThan(6);
  expect(calls.toSorted()).toEqual(['bad', 'bad', 'good']);
  expect(await health()).toEqual({ status: 'down', message: expect.stringContaining('mail.signup-0@0') });

  await allow();
  await expect.poll(() => calls.toSorted()).toEqual(['bad', 'bad', 'behind', 'good']);
  expect(await health()).toEqual({ status: 'up' });
  await deny();
  expect(await health()).toEqual({
    status: 'down',
    message: expect.stringMatching(/^User:mail .* write on the topic mail.dead-events/),
  });
});

test('a service that has lost its group joins it again after the grant', async () => {
  const { client, allow, deny } = await userWithout('back', 'read', 'group', 'back');
  await allow();
  const calls: number[] = [];
  await using app = await startService({ client, group: 'back' }, [
    [EventPattern('back.event'), (n: number) => calls.push(n)],
  ]);
  await app.emit('back.event', 1);
  await expect.poll(() => calls).toContain(1);
  await deny();
  // The first error can be that of a commit. Only a failed heartbeat ends the membership, and it repeats.
  await expect
    .poll(() => app.logged.filter((line) => line.includes('may not read the group')).length)
    .toBeGreaterThan(6);
  await allow();
  await app.emit('back.event', 2);
  await expect.poll(() => calls).toContain(2);
});

test('events that the inbox rejects keep their order', async () => {
  const { client, allow, deny } = await userWithout('held', 'write', 'topic', 'held.inbox');
  await allow();
  const calls: number[] = [];
  await using app = await startService({ client, group: 'held', inbox: true }, [
    [EventPattern('held.event'), (n: number) => calls.push(n)],
  ]);
  const emit = (numbers: number[]) =>
    Promise.all(numbers.map((n) => app.emit('held.event', new OdradekRecord(n, { key: 'a' }))));
  await deny();
  await emit([1, 2, 3]);
  await expect.poll(() => app.logged.join()).toContain('held.event-0@0 cannot be written');
  await emit([4, 5]);
  await allow();
  await emit([6, 7]);
  await expect.poll(() => calls).toEqual([1, 2, 3, 4, 5, 6, 7]);
});

test('a server is down while an event topic is deleted, and emit creates it again', async () => {
  const calls: number[] = [];
  const client = { bootstrap: cluster.bootstrap };
  await using app = await startService({ client, group: 'gone', inbox: true }, [
    [EventPattern('gone.event'), (n: number) => calls.push(n)],
  ]);
  const health = async () => (await checkHealth('bus', app.server, { timeoutMs: 20_000 })).bus;
  await app.emit('gone.event', 1);
  await expect.poll(() => calls).toEqual([1]);
  await cluster.client().admin().deleteTopics(['gone.event']);
  expect(await health()).toEqual({ status: 'down', message: expect.stringContaining('gone.event') });
  await cluster.client().admin().deleteTopics(['gone.inbox']);
  await app.emit('gone.event', 2);
  await expect.poll(() => calls).toEqual([1, 2]);
  expect(await health()).toEqual({ status: 'up' });
});

test('a server and a client are down without their cluster, and a server also before it listens', async () => {
  await using own = await startCluster();
  await using app = await startService({ client: { bootstrap: own.bootstrap }, group: 'a' }, []);
  const statuses = (timeoutMs: number) =>
    Promise.all(
      [app.server, app.bus as never, app.server.unwrap()].map(
        async (target) => (await checkHealth('bus', target, { timeoutMs })).bus.status,
      ),
    );
  expect(await statuses(20_000)).toEqual(['up', 'up', 'up']);
  await own.stop();
  expect(await statuses(100)).toEqual(['down', 'down', 'down']);
  const idle = new ServerOdradek({ client: { bootstrap: cluster.bootstrap }, group: 'a' });
  onTestFinished(() => idle.close());
  expect(await checkHealth('bus', idle)).toEqual({
    bus: { status: 'down', message: 'the server is not listening' },
  });
});

test('checkHealth is down without a quorum, although a node responds', async () => {
  await using own = await startCluster({ nodes: 3 });
  const client = own.client();
  const status = async (timeoutMs: number) => (await checkHealth('bus', client, { timeoutMs })).bus.status;
  expect(await status(20_000)).toBe('up');
  await Promise.all([own.node(2).kill(), own.node(3).kill()]);
  expect(await status(300)).toBe('down');
});

/** Each returns the function that shuts the application down. */
async function standalone(module: Type, strategy: ServerOdradek) {
  const app = await NestFactory.createMicroservice(module, { strategy, logger: false });
  await app.listen();
  // Unlike the `close` of a microservice, this runs the steps in the order that follows a signal.
  return () => NestApplicationContext.prototype.close.call(app, 'SIGTERM');
}

async function hybrid(module: Type, strategy: ServerOdradek) {
  // No HTTP platform is installed, and the application never listens for HTTP.
  const adapter = new Proxy({}, { get: (_, name) => (name === 'then' ? undefined : () => {}) });
  const app = await NestFactory.create<INestApplication>(module, adapter as never, { logger: false });
  app.connectMicroservice({ strategy });
  await app.startAllMicroservices();
  return () => app.close();
}

test.each(Object.entries({ standalone, hybrid }))(
  'in a %s application, requests during onModuleDestroy wait for another instance',
  async (kind, start) => {
    const client = { bootstrap: cluster.bootstrap };
    const pattern = `who.${kind}`;
    const steps: string[] = [];
    let finish = () => {};
    let replied: Promise<unknown> | undefined;
    const slow = () =>
      new Promise<void>((resolve) => {
        steps.push('started');
        finish = resolve;
      }).then(() => steps.push('finished'));
    const queue = cluster.client().queue(`${pattern}.requests`);
    await using caller = await startService({ client, group: 'caller' }, []);
    const database = {
      async onModuleDestroy() {
        steps.push('destroyed');
        replied = caller.send(pattern, 'late');
        await expect.poll(() => queue.describe()).toMatchObject({ waiting: 1, workers: 0 });
        steps.push('waited');
      },
    };
    const module = moduleOf(
      client,
      [[MessagePattern(pattern), (name: string) => (name === 'slow' ? slow() : 'old')]],
      [{ provide: 'database', useValue: database }],
    );
    const shutDown = await start(module, new ServerOdradek({ client, group: 'old' }));
    const running = caller.send(pattern, 'slow');
    await expect.poll(() => steps).toEqual(['started']);
    const closing = shutDown();
    finish();
    await Promise.all([running, closing]);
    expect(steps).toEqual(['started', 'finished', 'destroyed', 'waited']);
    await using _next = await startService({ client, group: 'next' }, [
      [MessagePattern(pattern), () => 'next'],
    ]);
    expect(await replied).toEqual(['next']);
  },
);

test.each(['event', 'inbox', 'request'])(
  'during a shutdown, the handler of an %s can still call its own service',
  async (kind) => {
    const client = { bootstrap: cluster.bootstrap };
    const bus = new ClientOdradek({ client, timeoutMs: 5_000 });
    onTestFinished(() => bus.close());
    const steps: unknown[] = [];
    let proceed = () => {};
    async function handle() {
      steps.push('started');
      await new Promise<void>((resolve) => (proceed = resolve));
      steps.push(await lastValueFrom(bus.send(`own.${kind}.sum`, 1)).catch(({ code }) => code));
      return true;
    }
    const isRequest = kind === 'request';
    const module = moduleOf(
      client,
      [
        [(isRequest ? MessagePattern : EventPattern)(`own.${kind}`), handle],
        [MessagePattern(`own.${kind}.sum`), () => 42],
      ],
      [{ provide: 'database', useValue: { onModuleDestroy: () => steps.push('destroyed') } }],
    );
    const server = new ServerOdradek({ client, group: `own-${kind}`, inbox: kind === 'inbox' });
    const shutDown = await standalone(module, server);
    const sent = lastValueFrom(isRequest ? bus.send(`own.${kind}`, 1) : bus.emit(`own.${kind}`, 1));
    await expect.poll(() => steps).toEqual(['started']);
    const closing = shutDown();
    await expect.poll(async () => (await checkHealth('bus', server)).bus.message).toMatch('not listening');
    proceed();
    await Promise.all([sent, closing]);
    expect(steps).toEqual(['started', 42, 'destroyed']);
  },
);

test('a shutdown that stops waiting for a handler is logged', async () => {
  const client = { bootstrap: cluster.bootstrap };
  let release: (() => void) | undefined;
  const module = moduleOf(
    client,
    [[EventPattern('stuck'), () => new Promise<void>((resolve) => (release = resolve))]],
    [{ provide: 'database', useValue: { onModuleDestroy: () => release?.() } }],
  );
  const server = new ServerOdradek({ client, group: 'stuck', inbox: true, shutdownTimeoutMs: 50 });
  const shutDown = await standalone(module, server);
  await cluster.client().producer().send({ topic: 'stuck', value: '1' });
  await expect.poll(() => release).toBeDefined();
  const logged: string[] = [];
  Logger.overrideLogger(loggerInto(logged));
  await shutDown();
  expect(logged).toEqual([expect.stringMatching(/after 50 ms \(shutdownTimeoutMs\).*: stuck$/)]);
});
