/** What happens to an event or a request whose handler fails. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { BadRequestException, ParseIntPipe, UseGuards } from '@nestjs/common';
import { EventPattern, MessagePattern, RpcException } from '@nestjs/microservices';
import { SpanStatusCode } from '@opentelemetry/api';
import { throwError } from 'rxjs';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { text, UnrecoverableError } from '../../../src/client/node.ts';
import { Cluster } from '../../../src/core/client/cluster/cluster.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { failureOf } from '../../../src/integrations/nest/failures.ts';
import { type OdradekContext, OdradekRecord, ServerOdradek } from '../../../src/integrations/nest/index.ts';
import { openTelemetry } from '../../../src/integrations/otel/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { spans, useSdk } from '../otel/support.ts';
import { type Route, startService } from './service.ts';

let cluster: TestCluster;
useSdk();
beforeAll(async () => {
  cluster = await startCluster();
});
afterAll(() => cluster.stop());

const refused = () => new Error('fetch failed', { cause: new Error('connect ECONNREFUSED') });
const errorsOf = (name: string) =>
  spans(name).flatMap(({ status }) => (status.code === SpanStatusCode.ERROR ? status.message : []));

describe.each([
  { mode: 'dead-events', inbox: false },
  { mode: 'inbox', inbox: true },
])('with $mode', ({ mode, inbox }) => {
  const start = (name: string, ...routes: Route[]) =>
    startService(
      { client: { bootstrap: cluster.bootstrap, tracing: openTelemetry() }, group: `${name}-${mode}`, inbox },
      routes,
    );

  async function dead(
    name: string,
  ): Promise<{ error: string | undefined; stack: string | null | undefined }[]> {
    if (inbox)
      return (await cluster.client().admin().listDeadLetters(`${name}-${mode}.inbox`)).letters.slice();
    const topic = `${name}-${mode}.dead-events`;
    await cluster.client().admin().describeTopics([topic]);
    await using consumer = cluster.client().consumer({ autoOffsetReset: 'earliest' });
    await consumer.assign(topic);
    const letters = [];
    for await (const { headers } of consumer.untilEnd()) {
      const field = (name: string) => text(headers.find(({ key }) => key === `__dlq.errors.${name}`)?.value);
      letters.push({ error: field('message') ?? undefined, stack: field('stack') });
    }
    return letters;
  }

  test('a dead event has its cause and an error span, and holds up its key only until then', async () => {
    const calls: string[] = [];
    await using app = await start('cause', [
      EventPattern(`cause.${mode}`),
      function deliver(name: string, context: OdradekContext) {
        calls.push(`${name} ${context.getRecord().attempt}`);
        if (name === 'thrown') throw refused();
        return name === 'streamed' ? throwError(() => new RpcException({ code: 402 })) : undefined;
      },
    ]);
    for (const name of ['thrown', 'streamed', 'good'])
      await app.emit(`cause.${mode}`, new OdradekRecord(name, { key: 'k' }));
    await expect.poll(() => calls).toEqual(['thrown 1', 'thrown 2', 'streamed 1', 'streamed 2', 'good 1']);
    await expect
      .poll(() => dead('cause'))
      .toMatchObject([
        { error: 'fetch failed: connect ECONNREFUSED', stack: expect.stringContaining('deliver') },
        { error: '{"code":402}' },
      ]);
    expect(errorsOf(inbox ? 'process cause-inbox.inbox' : `process cause.${mode}`)).toContain(
      'fetch failed: connect ECONNREFUSED',
    );
  });

  test('unrecoverable and invalid events run once, also if a guard rejects them', async () => {
    const calls: string[] = [];
    const failures: Record<string, () => unknown> = {
      unrecoverable: () => Promise.reject(new UnrecoverableError('no such user')),
      invalid: () => new ParseIntPipe().transform('x', { type: 'body' }),
      early: () => Promise.reject(new BadRequestException('the order is not stored yet')),
    };
    const guard = {
      canActivate(context: { getArgByIndex(at: number): string }) {
        calls.push(context.getArgByIndex(0));
        if (calls.at(-1) === 'guarded') throw new UnrecoverableError('no such tenant');
        return true;
      },
    };
    await using app = await start('once', [
      EventPattern(`once.${mode}`),
      (name: string) => failures[name](),
      UseGuards(guard as never),
    ]);
    for (const name of ['unrecoverable', 'invalid', 'guarded', 'early'])
      await app.emit(`once.${mode}`, new OdradekRecord(name, { key: 'k' }));
    await expect
      .poll(async () => (await dead('once')).map(({ error }) => error))
      .toEqual([
        'no such user',
        'Validation failed (numeric string is expected)',
        'no such tenant',
        'the order is not stored yet',
      ]);
    expect(calls).toEqual(['unrecoverable', 'invalid', 'guarded', 'early', 'early']);
  });

  test('no attempt starts in the async context of an earlier one', async () => {
    const storage = new AsyncLocalStorage<number>();
    const seen: unknown[] = [];
    const enter = (n: number, context: OdradekContext) => {
      seen.push(storage.getStore());
      storage.enterWith(n);
      if (context.getRecord().attempt === 1) throw new Error('busy');
    };
    await using app = await start('context', [EventPattern(`context.${mode}`), enter]);
    await Promise.all([1, 2, 3].map((n) => app.emit(`context.${mode}`, new OdradekRecord(n, { key: 'k' }))));
    await expect.poll(() => seen.length).toBe(6);
    expect(seen).toEqual(Array(6).fill(undefined));
  });
});

describe('without an inbox', () => {
  const start = (group: string, options: object, route: Route) =>
    startService({ client: { bootstrap: cluster.bootstrap, tracing: openTelemetry() }, group, ...options }, [
      route,
    ]);

  test('a dead event has one span for all attempts, a log line for each, and these headers', async () => {
    const route: Route = [EventPattern('lost'), () => Promise.reject(new Error('no'))];
    await using app = await start('lost', { attempts: 3, retryBackoffMs: 5 }, route);
    await app.emit('lost', new OdradekRecord(1, { key: 'k' }));
    await expect
      .poll(() => app.logged.filter((line) => line.startsWith('The event')))
      .toEqual([
        'The event lost-0@0 failed; retrying in 5 ms: no',
        'The event lost-0@0 failed; retrying in 10 ms: no',
        'The event lost-0@0 failed and was moved to lost.dead-events: no',
      ]);
    await expect.poll(() => errorsOf('process lost')).toEqual(['no']);
    const letter = await cluster.client().get('lost.dead-events', 'k');
    expect(letter?.headers.map(({ key }) => key).filter((key) => key.startsWith('__dlq.'))).toEqual(
      ['topic', 'partition', 'offset', 'group', 'stack', 'message'].map((name) => `__dlq.errors.${name}`),
    );
  });

  test('with a concurrency of 1, no other key overtakes an event in its backoff', async () => {
    const client = cluster.client();
    await client.admin().createTopic({ name: 'serial', partitions: 1 });
    await client.producer().sendMany(['a', 'b'].map((key) => ({ topic: 'serial', key, value: `"${key}"` })));
    const calls: string[] = [];
    const handle = (name: string) => calls.push(name) === 1 && Promise.reject(refused());
    await using _app = await start('serial', { concurrency: 1, retryBackoffMs: 200 }, [
      EventPattern('serial'),
      handle,
    ]);
    await expect.poll(() => calls).toEqual(['a', 'a', 'b']);
  });
});

describe('an inbox', () => {
  const start = (group: string, ...routes: Route[]) =>
    startService({ client: { bootstrap: cluster.bootstrap }, group, inbox: { attempts: 1 } }, routes);

  test('copies a burst on one key in a few requests, in order', async () => {
    const client = cluster.client();
    await client.admin().createTopic({ name: 'burst', partitions: 1 });
    const numbers = Array.from({ length: 400 }, (_, n) => n);
    await client.producer().sendMany(numbers.map((n) => ({ topic: 'burst', key: 'a', value: `${n}` })));
    const seen: number[] = [];
    using requests = vi.spyOn(Cluster.prototype, 'send');
    await using _app = await start('burst', [EventPattern('burst'), (n: number) => seen.push(n)]);
    await expect.poll(() => seen).toEqual(numbers);
    expect(requests.mock.calls.filter(([, api]) => api === Produce).length).toBeLessThan(20);
  });

  test('is a queue whose redrive reaches only its own group, with the metadata of the event', async () => {
    const admin = cluster.client().admin();
    const billed: ReturnType<OdradekContext['getRecord']>[] = [];
    const shipped: string[] = [];
    await using billing = await start('billing', [
      EventPattern('paid'),
      (_: never, context: OdradekContext) =>
        billed.push(context.getRecord()) === 1 && Promise.reject(refused()),
    ]);
    await using _shipping = await start('shipping', [EventPattern('paid'), (id: string) => shipped.push(id)]);
    // A queue would take these headers for its own.
    const headers = {
      tenant: 'a',
      'odradek.attempts': '7',
      'odradek.reply.id': 'r',
      '__dlq.errors.topic': 't',
    };
    const { timestamp } = await billing.emit('paid', new OdradekRecord('first', { key: 'k', headers }));
    await expect.poll(async () => (await admin.describeQueue('billing.inbox')).dead).toBe(1);
    expect(await admin.listQueues()).toContain('billing.inbox');
    expect(await admin.describeConfigs({ topic: 'dlq.billing.inbox' })).toContainEqual(
      expect.objectContaining({ name: 'retention.ms', value: '-1' }),
    );

    expect(await admin.redriveDeadLetters('billing.inbox', 'all')).toEqual({ count: 1, skipped: 0 });
    await expect.poll(() => billed.length).toBe(2);
    for (const record of billed) {
      expect(record).toMatchObject({
        topic: 'paid',
        partition: 0,
        offset: 0,
        timestamp,
        key: 'k',
        attempt: 1,
      });
      expect(Object.fromEntries(record.headers.map(({ key, value }) => [key, text(value)]))).toEqual(headers);
    }
    await billing.emit('paid', new OdradekRecord('second', { key: 'k' }));
    await expect.poll(() => shipped).toEqual(['first', 'second']);
  });

  test('takes the largest event, a tombstone and a binary key, and keeps what it cannot run', async () => {
    const client = cluster.client();
    const seen: unknown[] = [];
    await using _app = await start('odd', [
      EventPattern('odd'),
      (data: string | null) => seen.push(data?.length ?? null) === 1 && Promise.reject(refused()),
    ]);
    const key = new Uint8Array([0xff]);
    for (const value of [`"${'x'.repeat(1_048_500)}"`, '{', null])
      await client.producer().send({ topic: 'odd', key, value });
    await expect.poll(() => seen).toEqual([1_048_500, null]);
    const inbox = client.queue('odd.inbox');
    await inbox.add('no event');
    await expect
      .poll(async () =>
        (await inbox.deadLetters.list()).letters.map(({ error, hasPayload }) => hasPayload && error),
      )
      .toEqual([
        expect.stringContaining('ECONNREFUSED'),
        expect.stringContaining('JSON'),
        expect.stringContaining('must be an event'),
      ]);
    await inbox.deadLetters.redrive({ errorIncludes: 'ECONNREFUSED' });
    await expect.poll(() => seen).toEqual([1_048_500, null, 1_048_500]);
  });

  test('keeps the order of a key during a long backoff, while other keys continue', async () => {
    const calls: string[] = [];
    const inbox = { backoff: { type: 'fixed', delayMs: 3_600_000 } } as const;
    const handle = (name: string) => calls.push(name) === 1 && Promise.reject(refused());
    await using app = await startService({ client: { bootstrap: cluster.bootstrap }, group: 'slow', inbox }, [
      [EventPattern('slow'), handle],
    ]);
    for (const name of ['a1', 'a2']) await app.emit('slow', new OdradekRecord(name, { key: 'a' }));
    const queue = cluster.client().queue('slow.inbox');
    await expect.poll(() => queue.describe()).toMatchObject({ retrying: 1, waiting: 1 });
    await app.emit('slow', new OdradekRecord('b1', { key: 'b' }));
    await expect.poll(() => calls).toEqual(['a1', 'b1']);
  });

  test('continues where the group stopped without one', async () => {
    const seen: number[] = [];
    for (const [n, inbox] of [false, true].entries()) {
      await using app = await startService(
        { client: { bootstrap: cluster.bootstrap }, group: 'moved', inbox },
        [[EventPattern('moved'), (value: number) => seen.push(value)]],
      );
      await app.emit('moved', n);
      await expect.poll(() => seen.at(-1)).toBe(n);
    }
    expect(seen).toEqual([0, 1]);
  });

  test('rejects invalid options, and a pattern with its name', async () => {
    const options = { client: { bootstrap: cluster.bootstrap }, group: 'a' };
    expect(() => new ServerOdradek({ ...options, inbox: { attempts: 0 } })).toThrow('attempts');
    expect(() => new ServerOdradek({ ...options, inbox: 'name' as never })).toThrow('inbox must be');
    await expect(start('loop', [EventPattern('loop.inbox'), () => {}])).rejects.toThrow("the group's inbox");
  });
});

test('a failed request has an error span with the cause, which its caller does not see', async () => {
  const client = { bootstrap: cluster.bootstrap, tracing: openTelemetry() };
  await using app = await startService({ client, group: 'a' }, [
    [MessagePattern('charge'), () => Promise.reject(refused())],
  ]);
  await expect(app.send('charge', 1)).rejects.toEqual({ status: 'error', message: 'Internal server error' });
  expect(errorsOf('process charge.requests')).toEqual(['fetch failed: connect ECONNREFUSED']);
  const queue = cluster.client().queue('charge.requests');
  await queue.add({ data: 1 });
  await expect.poll(async () => (await queue.deadLetters.list()).letters[0]?.error).toContain('ECONNREFUSED');
});

class ValidationError {
  readonly property = 'age';
  readonly constraints = { min: 'age must not be less than 0' };
}

test.each([
  [new BadRequestException(['age must not be less than 0'])],
  [new RpcException(new BadRequestException(['age must not be less than 0']))],
  [new RpcException(new BadRequestException(['age must not be less than 0']).getResponse())],
  [new RpcException([new ValidationError()])],
])('the usual forms of a validation error are unrecoverable (%#)', (thrown) => {
  expect(failureOf([thrown])).toMatchObject({
    name: 'UnrecoverableError',
    message: 'Validation failed: age must not be less than 0',
  });
  // Another handler of the same event still needs its retry.
  expect(failureOf([thrown, refused()]).message).toBe('fetch failed');
});
