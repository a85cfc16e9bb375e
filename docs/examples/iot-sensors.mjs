// Requires only Node.js: node docs/examples/iot-sensors.mjs
//
// Computes per-minute averages for 100 thermometers that each report once a second. Windows close by event
// time, not by the wall clock. A measurement that arrives late corrects the average of its window.
import assert from 'node:assert/strict';
import { json, string } from 'odradek';
import { startCluster } from 'odradek/testing';

const SENSORS = 100;
const MINUTES = 10;
const MINUTE_MS = 60_000;
const PARTITIONS = 4;
const startMs = Math.floor(Date.now() / MINUTE_MS - MINUTES) * MINUTE_MS;

const report = { name: 'averages', configs: { 'cleanup.policy': 'compact' } };
const cluster = await startCluster({ topics: [{ name: 'measurements', partitions: PARTITIONS }, report] });
const producer = cluster.client().producer({ key: string, value: json() });

const measurements = Array.from({ length: SENSORS * (MINUTES * 60 + 1) }, (_, i) => {
  const second = Math.floor(i / SENSORS);
  const value = Math.round(200 + 50 * Math.sin(second / 100) + 20 * Math.random());
  // The record's timestamp is the time of the measurement, not the time of the send.
  return { topic: 'measurements', key: `sensor ${i % SENSORS}`, value, timestamp: startMs + second * 1000 };
});
const minuteOf = ({ timestamp }) => Math.floor((timestamp - startMs) / MINUTE_MS);
// One sensor is offline for two minutes and sends those measurements at the end.
const isLate = (each) => each.key === 'sensor 7' && [3, 4].includes(minuteOf(each));
const late = measurements.filter(isLate);
await producer.sendMany(measurements.filter((each) => !isLate(each)));

// The sums are kept only in memory. After a restart, the consumer rebuilds them from the topic.
const consumer = cluster.client().consumer({ from: 'earliest', value: json() });
await consumer.assign('measurements');
const minutes = Array.from({ length: MINUTES + 1 }, () => ({ sum: 0, count: 0 }));
const newestMs = new Array(PARTITIONS).fill(startMs);
const changed = new Set();
for (let read = 0; read < measurements.length; ) {
  for (const record of await consumer.poll()) {
    const minute = minuteOf(record);
    minutes[minute].sum += record.value;
    minutes[minute].count += 1;
    changed.add(minute);
    newestMs[record.partition] = Math.max(newestMs[record.partition], record.timestamp);
    read += 1;
  }
  if (read + late.length === measurements.length) void producer.sendMany(late.splice(0));
  // Partitions advance at different speeds, so a window closes only when all of them have passed it.
  const over = minuteOf({ timestamp: Math.min(...newestMs) });
  for (const minute of [...changed].filter((each) => each < over)) {
    const { sum, count } = minutes[minute];
    console.log(`minute ${minute}: ${(sum / count / 10).toFixed(2)} °C, from ${count} measurements`);
    void producer.send({ topic: 'averages', key: `${minute}`, value: sum / count });
    changed.delete(minute);
  }
}
await producer.flush();

const reader = cluster.client().consumer({ from: 'earliest', key: string, value: json() });
await reader.assign('averages');
const averages = {};
for await (const { key, value } of reader.untilEnd()) averages[key] = value;
await cluster.stop();
for (let minute = 0; minute < MINUTES; minute += 1) {
  const values = measurements.filter((each) => minuteOf(each) === minute).map(({ value }) => value);
  assert.equal(averages[minute], values.reduce((a, b) => a + b) / values.length);
}
