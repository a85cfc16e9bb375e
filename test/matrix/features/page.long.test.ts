/** Ada's page has all her orders and notifications, and none of Bob's. It stores its positions across reloads. */
import { json, type SubscriptionPosition, type Table } from '../../../src/client/live/node.ts';
import { END_USER_CONFIG, grantOwnKeys, openPage } from '../end-users.ts';
import { sameRows } from '../ledger.ts';
import { MARKER, personInTable } from '../people.ts';
import { testRow } from '../row.ts';

const TOPICS = ['orders', 'notifications'];
const value = json<number>();
/** The value of an order before it is updated. */
const DRAFT = '-1';
const isAdas = (n: number) => n % 3 !== 2;
const isCancelled = (n: number) => n % 4 === 3;
const keyOf = (n: number) => `${isAdas(n) ? 'ada' : 'bob'}/${n}`;

testRow('page', {
  inputs: TOPICS,
  inputsExpire: true,
  config: END_USER_CONFIG,
  grants: [],
  exceptions: {
    removal: 'Its users belong to a token issuer, so the cluster has none to remove.',
    acls: 'Every cell of this row runs under the key ACL of the guide.',
    tracing: '`odradek/live` creates no spans.',
  },
  create(ledger) {
    let orders: Table<number>;
    let inbox: Table<number>;
    let positions: SubscriptionPosition[] | undefined;
    let notified: number[] = [];
    /** `odradek dev` is not set up and has no ACLs, so there the page has to name its own keys. */
    let filter: { keyPrefix?: string } = { keyPrefix: 'ada/' };
    const startOver = () => {
      [positions, notified] = [undefined, []];
    };
    return {
      async setUp(site) {
        await site.admin.createTopics([
          {
            name: 'orders',
            partitions: 2,
            configs: { 'cleanup.policy': 'compact', 'key.index.enable': true },
          },
          { name: 'notifications', partitions: 2, configs: { 'key.index.enable': true } },
        ]);
        await grantOwnKeys(site, TOPICS, true);
        filter = {};
      },

      startWriter(site) {
        const [ada, bob] = [openPage(site, 'ada'), openPage(site, 'bob')];
        return async (n) => {
          const [page, key] = [isAdas(n) ? ada : bob, keyOf(n)];
          await page.send({ topic: 'orders', key, value: DRAFT });
          for (const topic of TOPICS) await page.send({ topic, key, value: `${n}` });
          if (isCancelled(n)) await page.send({ topic: 'orders', key, value: null });
        };
      },

      async startReaders(site) {
        const page = openPage(site, 'ada');
        [orders, inbox] = TOPICS.map((topic) => page.table(topic, { keyPrefix: 'ada/', value }));
        const follow = async (from: SubscriptionPosition[] | 'earliest'): Promise<void> => {
          const subscription = page.subscribe('notifications', { ...filter, value, from });
          try {
            for await (const record of subscription) notified.push(record.value as number);
          } catch (error) {
            // Retention has deleted unread notifications.
            if (Object(error).code === 'OFFSET_OUT_OF_RANGE') return follow('earliest');
            if (!ledger.hasLostData || Object(error).code !== 'LOG_TRUNCATED')
              ledger.problems.add(`the stored positions are useless: ${Object(error).code}`);
            startOver();
            return from === 'earliest' ? undefined : follow('earliest');
          }
          positions = subscription.positions();
        };
        site.run('the subscription', follow(positions ?? 'earliest'));
        await Promise.all([orders.ready, inbox.ready]);
      },

      async check(site) {
        const newInbox = site.client().table('notifications', { keyPrefix: 'ada/', value });
        await newInbox.ready.finally(() => newInbox.close());
        const doubtful = ledger.itemsThatAre('doubtful').map(keyOf);
        const shown = [...orders].flatMap(([key, n]) => (doubtful.includes(key) ? [] : n));
        return [
          ...ledger.exactlyOnce('orders', shown, (n) => isAdas(n) && !isCancelled(n)),
          ...ledger.exactlyOnce('notifications', notified, isAdas),
          ...sameRows('the open inbox, against a new one', inbox, newInbox),
        ];
      },

      afterRestore: startOver,

      addPerson: (site) => personInTable(site, 'orders', `ada/${MARKER}`),

      async remove({ admin }) {
        startOver();
        await admin.deleteTopics(TOPICS);
      },
    };
  },
});
