/**
 * Two groups use `consumer.run` with retries, a dead letter topic and transactions. `billing` handles single records,
 * and `archive` handles batches. In each group, every order has exactly one committed output or dead letter.
 */
import { header, json, type RunTransaction, string } from '../../../src/client/node.ts';
import { listed } from '../ledger.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

const GROUPS = ['billing', 'archive'];
const OUTPUTS = GROUPS.flatMap((group) => [`${group}.out`, `${group}.dead`]);
const MEMBERS = ['billing-1', 'billing-2'];
const RETRIES = { attempts: 3, backoff: { type: 'fixed', delayMs: 20 } } as const;

const failsOnce = (n: number) => n % 6 === 2;
const failsAlways = (n: number) => n % 12 === 4;
const isMalformed = (n: number) => n % 12 === 7;
const isDead = (n: number) => failsAlways(n) || isMalformed(n);

function consumerOf(site: Site, group: string) {
  const consumer = site.client(group).consumer({ group, value: json<number>() });
  consumer.subscribe('orders');
  return consumer;
}

testRow('run', {
  inputs: ['orders'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'orders' },
    ...GROUPS.flatMap(
      (group) =>
        [
          { user: group, role: 'consumer', name: 'orders', group: [group] },
          { user: group, role: 'producer', name: `${group}.dead` },
        ] as const,
    ),
    { user: 'billing', role: 'producer', name: 'billing.out', 'transactional-id': MEMBERS },
    { user: 'archive', role: 'producer', name: 'archive.out' },
  ],
  create(ledger) {
    /** A failing attempt has already sent its output, which must be discarded. */
    async function handle(group: string, n: number, attempt: number, tx: RunTransaction): Promise<void> {
      await tx.send({ topic: `${group}.out`, value: `${n}` });
      if (failsAlways(n) || (failsOnce(n) && attempt === 1)) throw new Error('out of stock');
    }

    async function checkGroup(site: Site, group: string): Promise<string[]> {
      const outputs = (await site.read<number>(`${group}.out`)).map(({ value }) => value as number);
      const dead = await site.read(`${group}.dead`, string);
      const unexplained = dead.filter(
        (letter) =>
          header(letter, '__dlq.errors.topic') !== 'orders' ||
          !/out of stock|JSON/.test(header(letter, '__dlq.errors.message') ?? ''),
      );
      const commits = await site.admin.fetchOffsets(group);
      const uncommitted = (await site.read('orders', string)).filter(
        ({ partition, offset }) =>
          !commits.some((each) => each.partition === partition && each.offset > offset),
      );
      const itemsOf = (records: typeof dead) => records.map(({ value }) => Number.parseInt(`${value}`, 10));
      return [
        ...ledger.exactlyOnce(`outputs of ${group}`, outputs, (n) => !isDead(n)),
        ...ledger.exactlyOnce(`dead letters of ${group}`, itemsOf(dead), isDead),
        ...listed(`dead letters of ${group} without their origin or cause`, itemsOf(unexplained)),
        ...listed(`orders beyond the offsets of ${group}`, itemsOf(uncommitted)),
      ];
    }

    return {
      async setUp(site) {
        await site.admin.createTopics([
          { name: 'orders', partitions: 3 },
          ...OUTPUTS.map((name) => ({ name, partitions: 2, configs: { 'retention.ms': -1 } })),
        ]);
        // The default transactional id has a random suffix, which no role covers.
        if (site.credentials('archive'))
          await site.admin.createAcls([
            {
              principal: 'User:archive',
              operation: 'write',
              resource: 'transactionalId',
              name: 'archive.',
              pattern: 'prefixed',
              permission: 'allow',
            },
          ]);
      },

      startWriter(site) {
        const producer = site.client('shop').producer();
        return (n) =>
          producer.send({
            topic: 'orders',
            key: `customer-${n % 7}`,
            value: isMalformed(n) ? `${n}{` : `${n}`,
          });
      },

      startReaders(site) {
        for (const transactionalId of MEMBERS) {
          const biller = consumerOf(site, 'billing');
          const billing = biller.run(
            ({ value }, { attempt, tx }) => {
              const n = value as number;
              ledger.ran(n);
              return handle('billing', n, attempt, tx).catch((error) => {
                throw ledger.failing(n, error);
              });
            },
            {
              ...RETRIES,
              concurrency: 4,
              orderBy: 'key',
              deadLetterTopic: 'billing.dead',
              transaction: { transactionalId },
            },
          );
          site.run(transactionalId, billing, () => biller.close());
        }
        const archiver = consumerOf(site, 'archive');
        const archiving = archiver.run(
          async (orders, { attempt, tx }) => {
            for (const { value } of orders) await handle('archive', value as number, attempt, tx);
          },
          { ...RETRIES, batch: { size: 5, waitMs: 50 }, deadLetterTopic: 'archive.dead', transaction: {} },
        );
        site.run('the archiver', archiving, () => archiver.close());
      },

      check: async (site) => (await Promise.all(GROUPS.map((group) => checkGroup(site, group)))).flat(),

      // The outputs have no key, and none of the first orders of this customer is a dead letter.
      addPerson: (site) => personInLogs(site, ['orders'], 'customer-3'),

      async remove({ admin }) {
        await admin.deleteGroups(GROUPS);
        await admin.deleteTopics(['orders', ...OUTPUTS]);
      },
    };
  },
});
