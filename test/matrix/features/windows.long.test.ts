/** A streams application puts every click into its window exactly once, and emits each closed window once. */
import { json } from '../../../src/client/node.ts';
import { collect, streams, tumbling, type Windowed } from '../../../src/streams/index.ts';
import { sameRows } from '../ledger.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

type Visits = Windowed<number[]>;

const OUTPUTS = ['open-visits', 'closed-visits'];
const WINDOW_MS = 5_000;
const timeOf = (n: number) => Date.UTC(2020, 0) + 1000 * n;
const pageOf = (n: number) => `page-${n % 2}`;

const createOutputs = ({ admin }: Site) =>
  admin.createTopics(OUTPUTS.map((name) => ({ name, partitions: 2, configs: { 'retention.ms': -1 } })));

testRow('windows', {
  inputs: ['clicks'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'clicks' },
    {
      user: 'visits',
      role: 'streams',
      name: 'visits',
      read: ['clicks'],
      write: ['open-visits', 'closed-visits'],
    },
  ],
  create: (ledger) => ({
    async setUp(site) {
      await site.admin.createTopic({ name: 'clicks', partitions: 3 });
      await createOutputs(site);
    },

    startWriter(site) {
      const producer = site.client('shop').producer({ value: json<number>() });
      return (n) => producer.send({ topic: 'clicks', key: `user-${n % 7}`, value: n });
    },

    startReaders(site) {
      const app = streams(site.client('visits'), { applicationId: 'visits', idleTimeoutMs: 300 });
      const visits = app
        .stream('clicks', { value: json<number>(), timestamp: timeOf })
        .groupBy(pageOf)
        .window(tumbling({ ms: WINDOW_MS }))
        .aggregate('by-page', collect());
      visits.updates().to('open-visits');
      visits.final().to('closed-visits');
      site.run('the application', app.run(), () => app.close());
    },

    async check(site) {
      const [updates, finals] = await Promise.all(OUTPUTS.map((topic) => site.read<Visits>(topic)));
      for (const update of updates)
        await site.process(update, () => ledger.reached(update.value?.value.at(-1) ?? -1));
      const windows = new Map(updates.map(({ key, value }) => [key as string, value as Visits]));
      const counted = [...windows.values()].flatMap(({ key, start, end, value }) =>
        value.filter((n) => pageOf(n) === key && timeOf(n) >= start && timeOf(n) < end),
      );
      const watermark = timeOf(Math.max(...counted));
      return [
        ...ledger.exactlyOnce('counted clicks', counted),
        ...ledger.exactlyOnce(
          'clicks in closed windows',
          finals.flatMap(({ value }) => value?.value ?? []),
          (n) => timeOf(n) - (timeOf(n) % WINDOW_MS) + WINDOW_MS <= watermark,
        ),
        ...sameRows(
          'closed windows',
          finals.map(({ key, value }) => [key as string, value]),
          [...windows].filter(([, { end }]) => end <= watermark),
        ),
      ];
    },

    // The application writes its output again after a reset.
    async afterNewPartitions(site) {
      await site.admin.resetStreamsGroup('visits');
      await site.admin.deleteTopics(OUTPUTS);
      await createOutputs(site);
    },

    addPerson: (site) => personInLogs(site, ['clicks'], 'user-3'),

    async remove({ admin }) {
      await admin.resetStreamsGroup('visits');
      await admin.deleteTopics(['clicks', ...OUTPUTS]);
    },
  }),
});
