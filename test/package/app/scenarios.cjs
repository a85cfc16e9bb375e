// Uses the entry points that it is given, including the parts that they load lazily. It imports nothing itself, so
// that it runs unchanged in Jest, in a bundle and in a page.

const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'];
const FIELDS = [{ name: 'to', type: 'string' }];

async function read(client, topic, value, count) {
  const consumer = client.consumer({ value, from: 'earliest', isolationLevel: 'read_committed' });
  await consumer.assign([{ topic, partition: 0 }]);
  const values = [];
  for await (const record of consumer) if (values.push(record.value) === count) break;
  await consumer.close();
  return values;
}

const createTopics = (client, ...names) =>
  client.admin().createTopics(names.map((name) => ({ name, partitions: 1 })));

/** What also works in a browser. The names of its topics start with `id`. */
exports.portable = async ({ odradek, live, schema }, bootstrap, id) => {
  const client = new odradek.Odradek({ bootstrap });
  await createTopics(client, ...['codecs', 'avro', 'json', 'protobuf'].map((name) => `${id}-${name}`));
  const topic = `${id}-codecs`;
  for (const compression of CODECS)
    await client.producer({ compression }).send({ topic, key: compression, value: compression.repeat(1000) });
  const codecs = (await read(client, topic, odradek.string, 4)).map((text) => text.slice(0, text.length / 1000));

  const liveClient = new live.OdradekLive({ bootstrap });
  const table = liveClient.table(topic, { value: odradek.string });
  await table.ready;
  const rows = table.size;
  await liveClient.close();

  const registry = `${bootstrap.replace('ws:', 'http:')}/registry`;
  const serdes = {
    avro: schema.avro({ registry, schema: { type: 'record', name: 'Bill', fields: FIELDS } }),
    json: schema.jsonSchema({ registry, schema: { type: 'object', required: ['to'] } }),
    protobuf: schema.protobuf({ registry, schema: 'syntax = "proto3"; message Bill { string to = 1; }' }),
  };
  const schemas = [];
  for (const [name, value] of Object.entries(serdes)) {
    await client.producer({ value }).send({ topic: `${id}-${name}`, value: { to: name } });
    schemas.push((await read(client, `${id}-${name}`, value, 1))[0].to);
  }
  await client.close();
  return { codecs, rows, schemas };
};

/** Counts the runs of a job that throws `UnrecoverableError`, which may come from another copy of the package. */
async function runsOfUnrecoverableJob(client, UnrecoverableError) {
  const queue = client.queue('doomed');
  await queue.schedule('nightly', {}, { cron: '0 3 1 1 *' });
  await queue.add({}, { jobId: 'one', attempts: 3 });
  let runs = 0;
  queue.work(() => {
    runs += 1;
    throw new UnrecoverableError('never');
  });
  await queue.waitForJob('one').catch(() => {});
  return runs;
}

async function streamed(client, { streams, odradek }) {
  await createTopics(client, 'words', 'shouts');
  await client.producer({ value: odradek.json() }).send({ topic: 'words', key: 'k', value: 'tea' });
  const app = streams.streams(client, { applicationId: 'shout' });
  app
    .stream('words', { value: odradek.json() })
    .map((word) => word.toUpperCase())
    .to('shouts');
  const running = app.run();
  const [shout] = await Promise.race([read(client, 'shouts', odradek.json(), 1), running]);
  await app.close();
  return shout;
}

/** Runs a declared application, and returns the first row of its view. */
async function declared({ app: { defineApp, typed }, testing }) {
  const app = defineApp({ name: 'till', edition: 2027 })
    .topic('sales', { value: typed(), partitions: 1 })
    .view('totals', ({ sales }, { count }) => sales.groupBy(({ item }) => item).aggregate('items', { sold: count() }));
  const till = await testing.startApp(app);
  const totals = till.views.totals.table();
  await totals.ready;
  const changed = new Promise((resolve) => totals.on('change', ({ value }) => resolve(value)));
  await till.topics.sales.send({ key: 'k', value: { item: 'tea' } });
  const row = await Promise.race([changed, till.done]);
  await till.stop();
  return row;
}

/** Starts a sink whose store does not exist, and returns how it fails. */
const sinkFailure = (sinks, client, config) =>
  sinks
    .sink(client, { topics: 'words', group: 'sink', retryMs: 0, ...config })
    .catch(({ code, message }) => `${code} ${message}`);

/** Calls the backend as a `Queue` does. The entry point must load without BullMQ, which is an optional peer. */
async function addedByBackend({ odradekBackend }, client) {
  const backend = odradekBackend(client)('mails', {});
  const state = await backend.getState(await backend.addJob({ name: 'send', data: '{}', opts: {}, timestamp: 1 }, ''));
  await backend.close();
  return state;
}

exports.inNode = async (modules) => {
  const { odradek, bullmq, nest, otel, outbox, react, sinks, sources, testing, thrower = odradek } = modules;
  const cluster = await testing.startCluster({ storage: 'folder' });
  const { bootstrap } = cluster;
  const portable = await exports.portable(modules, bootstrap, 'node');
  // After a restart, the node reads its records from the disk.
  await cluster.node(1).restart();
  const client = new odradek.Odradek({ bootstrap, tracing: otel.openTelemetry() });
  const statements = [];
  const transaction = { query: async (text) => ({ rows: [], rowCount: statements.push(text) }) };
  await outbox.outbox(transaction, { requireTransaction: false }).send({ topic: 'words', value: 1 });
  const proxy = new nest.ClientOdradek({ client: { bootstrap } });
  await new Promise((complete, error) => proxy.emit('event', { id: 1 }).subscribe({ complete, error }));
  await proxy.close();
  const endpoint = bootstrap.replace('ws:', 'http:');
  const result = {
    ...portable,
    stored: (await read(client, 'node-codecs', odradek.string, 4)).length,
    runs: await runsOfUnrecoverableJob(client, thrower.UnrecoverableError),
    shout: await streamed(client, modules),
    declared: await declared(modules),
    statements: statements.length,
    postgres: await sinkFailure(sinks, client, { kind: 'postgres', url: bootstrap.replace('ws:', 'postgres:') }),
    s3: await sinkFailure(sinks, client, { kind: 's3', bucket: 'b', region: 'r', endpoint }),
    backend: await addedByBackend(bullmq, client),
    functions: [typeof sources.source, typeof react.useTable],
  };
  await client.close();
  await cluster.stop();
  return result;
};
