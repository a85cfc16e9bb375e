/**
 * A group member that uses @platformatic/kafka. Arguments: PACKAGE BOOTSTRAP GROUP TOPIC CONFIG. Prints
 * "PARTITION OFFSET" for each record, commits its offsets, and leaves the group on SIGTERM.
 */
const [directory, bootstrap, groupId, topic, config] = process.argv.slice(2);
const { Consumer } = await import(`${directory}/dist/index.js`);

const log = (...words) => console.error(new Date().toISOString(), ...words);
function create() {
  const created = new Consumer({
    clientId: 'platformatic',
    groupId,
    bootstrapBrokers: bootstrap.split(','),
    ...JSON.parse(config),
  });
  for (const event of ['join', 'rebalance', 'rejoin', 'leave', 'autocommit:error'])
    created.on(`consumer:group:${event}`, (payload) =>
      log(event, JSON.stringify(payload?.assignments ?? payload?.error?.message ?? '')),
    );
  created.on('client:broker:disconnect', () => log('disconnected'));
  return created;
}

/** Detects a coordinator that has left the metadata, because this client does not look for a new one. */
async function hasLostCoordinator() {
  const metadata = await consumer.metadata({ topics: [topic] }).catch(() => undefined);
  return consumer.coordinatorId !== null && metadata?.brokers.has(consumer.coordinatorId) === false;
}

let consumer = create();
let stream;
let isStopping = false;
/** Consumes records, and opens a new stream when a node failure breaks the current one. */
async function read() {
  while (!isStopping) {
    try {
      const where = { mode: 'committed', fallbackMode: 'earliest' };
      stream = await consumer.consume({ topics: [topic], ...where, autocommit: 200, maxWaitTime: 500 });
      for await (const { partition, offset } of stream) console.log(partition, String(offset));
    } catch (error) {
      log('stream', error.message, (error.errors ?? []).map(({ message }) => message).join('; '));
      await new Promise((resolve) => setTimeout(resolve, 200));
      if ((await hasLostCoordinator()) && !isStopping) {
        log('replaced');
        consumer.close(true).catch((refusal) => log(refusal.message));
        consumer = create();
      }
    }
  }
}

process.on('SIGTERM', async () => {
  isStopping = true;
  await stream?.close().catch((error) => log(error.message));
  await consumer.close(true);
});
await read();
