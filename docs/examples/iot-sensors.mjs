// Requires only Node.js: node docs/examples/iot-sensors.mjs
//
// Computes per-minute averages for 100 thermometers that each report once a second. Windows follow event time,
// not the wall clock. A delayed measurement corrects the average of its window, even after a restart.
import assert from 'node:assert/strict';
import { count, json, mean, streams, tumbling } from 'odradek/streams';
import { startCluster } from 'odradek/testing';

const report = { name: 'averages', configs: { 'cleanup.policy': 'compact' } };
const cluster = await startCluster({
  edition: 2027,
  topics: [{ name: 'measurements', partitions: 4 }, report],
});
const client = cluster.client();
const averages = client.table('averages');

/** Runs a new instance of the application until the averages include `total` measurements. */
async function runUntil(total) {
  const app = streams(client, { applicationId: 'thermometers' });
  app
    .stream('measurements')
    .groupBy(() => 'plant')
    .window(tumbling({ minutes: 1, grace: { minutes: 15 } }))
    .aggregate('by-minute', { n: count(), tenths: mean((tenths) => tenths) })
    .updates()
    .coalesce()
    .to('averages');
  const included = () => [...averages].reduce((sum, [, window]) => sum + window.value.n, 0);
  averages.on('change', () => included() >= total && app.close());
  await app.run();
}

const startMs = Math.floor(Date.now() / 60_000 - 10) * 60_000;
const minuteOf = (timestamp) => Math.floor((timestamp - startMs) / 60_000);
const measurements = Array.from({ length: 60_000 }, (_, i) => {
  const value = Math.round(200 + 50 * Math.sin(i / 10_000) + 20 * Math.random());
  // The record's timestamp is the time of the measurement, not the time of the send.
  return { topic: 'measurements', key: `sensor ${i % 100}`, value, timestamp: startMs + i * 10 };
});
// One sensor is offline for two minutes and sends those measurements at the end.
const isDelayed = ({ key, timestamp }) => key === 'sensor 7' && [3, 4].includes(minuteOf(timestamp));
const punctual = measurements.filter((each) => !isDelayed(each));
const producer = client.producer({ value: json() });
await producer.sendMany(punctual);
await runUntil(punctual.length);
// The second instance restores the sums from their changelog, and reads only the delayed measurements.
await producer.sendMany(measurements.filter(isDelayed));
await runUntil(measurements.length);

for (const [, { start, value }] of [...averages].sort()) {
  const all = measurements.filter(({ timestamp }) => minuteOf(timestamp) === minuteOf(start));
  assert.deepEqual(value, { n: 6000, tenths: all.reduce((sum, each) => sum + each.value, 0) / 6000 });
  console.log(`minute ${minuteOf(start)}: ${(value.tenths / 10).toFixed(2)} °C from ${value.n} measurements`);
}
await cluster.stop();
