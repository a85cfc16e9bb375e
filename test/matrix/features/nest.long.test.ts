/**
 * Two Nest services handle every event and request. An event that keeps failing is stored with its cause. The service
 * `shipping` has an inbox, where some events succeed after a redrive. The service `billing` has none.
 */
import 'reflect-metadata';
import { setTimeout as sleep } from 'node:timers/promises';
import { Controller, Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventPattern, MessagePattern } from '@nestjs/microservices';
import { lastValueFrom } from 'rxjs';
import { expect } from 'vitest';
import { text, UnrecoverableError } from '../../../src/client/node.ts';
import {
  ClientOdradek,
  OdradekRecord,
  ServerOdradek,
  type ServerOdradekOptions,
} from '../../../src/integrations/nest/index.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

const patternOf = (n: number) => (n % 2 === 0 ? 'order.placed' : 'order.paid');
const failsInBilling = (n: number) => n % 12 === 4;
const failsInShipping = (n: number) => n % 12 === 5;
const fails = (n: number) => failsInBilling(n) || failsInShipping(n);
const needsRedrive = (n: number) => n % 12 === 3;

testRow('nest', {
  inputs: ['order.placed', 'order.paid', 'double.requests'],
  inputsExpire: true,
  grants: [
    {
      user: 'billing',
      role: 'nest',
      name: 'billing',
      read: ['order.placed'],
      write: ['order.placed', 'order.paid'],
      queue: ['double.requests'],
    },
    { user: 'shipping', role: 'nest', name: 'shipping', read: ['order.paid'] },
    { user: 'ada', role: 'operator', name: 'shipping.inbox' },
  ],
  create(ledger) {
    /** The items whose last run returned. */
    const returned = new Set<number>();
    function handle(n: number) {
      const runs = ledger.ran(n);
      if (fails(n)) throw ledger.failing(n, new Error('connect ECONNREFUSED'));
      if (needsRedrive(n) && runs === 1) {
        returned.delete(n);
        throw ledger.failing(n, new UnrecoverableError('outage'));
      }
      returned.add(n);
    }
    class Billing {
      bill(n: number) {
        handle(n);
      }

      double(n: number) {
        return 2 * n;
      }
    }
    class Shipping {
      ship(n: number) {
        handle(n);
      }
    }
    // This project does not compile decorators.
    const { prototype } = Billing;
    EventPattern('order.placed')(prototype, 'bill', { value: prototype.bill });
    MessagePattern('double')(prototype, 'double', { value: prototype.double });
    EventPattern('order.paid')(Shipping.prototype, 'ship', { value: Shipping.prototype.ship });
    const succeeded = () =>
      ledger.startedItems.filter((n) => !fails(n) && (!needsRedrive(n) || returned.has(n)));

    async function serve(site: Site, controller: Type, options: Omit<ServerOdradekOptions, 'client'>) {
      Controller()(controller);
      class App {}
      Module({ controllers: [controller] })(App);
      const client = site.options(options.group);
      const strategy = new ServerOdradek({ client, attempts: 2, retryBackoffMs: 20, ...options });
      const app = await NestFactory.createMicroservice(App, { strategy, logger: false });
      site.onClose(async () => {
        await app.close();
        // A graceful shutdown commits. An event that it interrupts between two attempts stays uncommitted.
        const pattern = options.inbox ? 'order.paid' : 'order.placed';
        for (const n of succeeded()) if (patternOf(n) === pattern) ledger.finished(n);
      });
      await app.listen();
    }

    return {
      setUp: ({ admin }) =>
        admin.createTopics([
          { name: 'order.placed', partitions: 2 },
          { name: 'order.paid', partitions: 2 },
          { name: 'billing.dead-events', configs: { 'retention.ms': -1 } },
        ]),

      startWriter(site) {
        const bus = new ClientOdradek({ client: site.options('billing') });
        site.onClose(() => bus.close());
        return async (n, hasReaders) => {
          await lastValueFrom(bus.emit(patternOf(n), new OdradekRecord(n, { key: `customer-${n % 7}` })));
          if (hasReaders && (await lastValueFrom(bus.send('double', n))) !== 2 * n)
            throw new Error('a wrong reply');
        };
      },

      async startReaders(site) {
        await serve(site, Billing, { group: 'billing', inbox: false });
        await serve(site, Shipping, { group: 'shipping' });
        const { deadLetters } = site.client('ada').queue<number>('shipping.inbox');
        site.repeat('the redrive', async () => {
          const { letters } = await deadLetters.list({ errorIncludes: 'outage', limit: 1_000 });
          await deadLetters.redrive(letters);
          await sleep(300);
        });
      },

      async check(site) {
        const dead = await site.read<number>('billing.dead-events');
        if (dead.some(({ headers }) => !headers.some(({ value }) => text(value)?.includes('ECONNREFUSED'))))
          ledger.problems.add('a dead event lacks its cause');
        const { deadLetters } = site.client().queue<number>('shipping.inbox');
        const { letters } = await deadLetters.list({ errorIncludes: 'ECONNREFUSED', limit: 1_000 });
        return [
          ...ledger.atLeastOnce('events', ledger.startedItems),
          ...ledger.atLeastOnce('handled events', succeeded(), (n) => !fails(n)),
          ...ledger.atLeastOnce(
            'dead events',
            dead.map(({ value }) => value as number),
            failsInBilling,
          ),
          ...ledger.atLeastOnce(
            'dead letters',
            letters.map(({ value }) => value as number),
            failsInShipping,
          ),
        ];
      },

      async untilCommitted(site) {
        for (const [group, topic] of Object.entries({ billing: 'order.placed', shipping: 'order.paid' })) {
          const committed = async () =>
            (await site.admin.fetchOffsets(group)).reduce((sum, { offset }) => sum + offset, 0);
          await expect.poll(committed).toBe((await site.read(topic)).length);
        }
        const shipped = () => site.client().queue('shipping.inbox').countJobs();
        await expect.poll(shipped).toMatchObject({ waiting: 0, running: 0, retrying: 0 });
      },

      addPerson: (site) => personInLogs(site, ['order.placed', 'order.paid'], 'customer-3'),

      async remove({ admin }) {
        for (const queue of ['double.requests', 'shipping.inbox']) await admin.deleteQueue(queue);
        await admin.deleteGroups(['billing', 'shipping']);
        await admin.deleteTopics(['order.placed', 'order.paid', 'billing.dead-events']);
      },
    };
  },
});
