import { setTimeout as sleep } from 'node:timers/promises';

/** The default limit of a consumer's unacknowledged messages. The client's default prefetch is only 100. */
const PREFETCH = 1_000;

/** Opens a JetStream work queue. The worker does not wait for individual acknowledgements. */
export async function open(require, servers, nodes) {
  const { connect } = require('@nats-io/transport-node');
  const { jetstreamManager } = require('@nats-io/jetstream');
  const manager = await jetstreamManager(await connect({ servers: servers.split(',') }));
  await manager.streams.add({ name: 'jobs', subjects: ['jobs'], retention: 'workqueue', num_replicas: nodes });
  await manager.consumers.add('jobs', { durable_name: 'workers', ack_policy: 'explicit' });
  const client = manager.jetstream();
  const consumer = await client.consumers.get('jobs', 'workers');
  const add = (value) => client.publish('jobs', JSON.stringify(value));
  return {
    add,
    addMany: (jobs) => Promise.all(jobs.map(({ value }) => add(value))),
    async work(handle) {
      const callback = (message) => {
        handle(message.json());
        message.ack();
      };
      const messages = await consumer.consume({ max_messages: PREFETCH, callback });
      return {
        async close() {
          while ((await consumer.info()).num_ack_pending > 0) await sleep(1);
          await messages.close();
        },
      };
    },
  };
}
