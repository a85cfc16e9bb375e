/** Builds the plain models of applications. */

import type { AppModel, QueueModel, TopicModel, ViewModel } from '../../../src/app/model.ts';

export const appOf = (name: string, parts: Partial<AppModel> = {}): AppModel => ({
  name,
  edition: 2027,
  topics: [],
  queues: [],
  schedules: [],
  tables: [],
  views: [],
  sinks: [],
  ...parts,
});

export const topic = (name: string, rest: Partial<TopicModel> = {}): TopicModel => ({
  name,
  configs: {},
  ...rest,
});

export const queue = (name: string, rest: Partial<QueueModel> = {}): QueueModel => ({
  name,
  settings: {},
  track: false,
  hasWorker: true,
  ...rest,
});

const COMPACTED = { 'cleanup.policy': 'compact', 'key.index.enable': 'true' };

export const view = (app: string, name: string, input: string): ViewModel => ({
  name,
  configs: COMPACTED,
  applicationId: `${app}.${name}.view`,
  inputs: [input],
});

export const NIGHTLY = {
  name: 'nightly',
  queue: 'invoices',
  value: { all: true },
  options: { cron: '0 3 * * *' },
};

export const SHOP = appOf('shop', {
  topics: [topic('orders', { partitions: 2, configs: { 'retention.ms': '-1' } })],
  queues: [
    queue('invoices', {
      endUsers: 'own',
      settings: {
        attempts: 7,
        rateLimit: { jobs: 5, intervalMs: 2000 },
        backoff: { type: 'exponential', delayMs: 100, jitter: 0.5 },
        fairness: 'key',
        keyConcurrency: 2,
      },
    }),
  ],
  schedules: [NIGHTLY],
  tables: [{ ...topic('customers', { configs: COMPACTED, endUsers: 'all' }), table: 'customers' }],
  views: [{ ...view('shop', 'spending', 'orders'), endUsers: 'own' }],
  sinks: [{ name: 'report', kind: 'postgres', from: 'spending', group: 'shop.report.sink' }],
  outbox: { table: 'odradek.shop_outbox', topics: ['orders'], queues: ['invoices'] },
  source: 'shop',
});
