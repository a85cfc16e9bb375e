// Requires only Node.js: node docs/examples/ride-hailing.mjs
//
// Three instances match each ride request to a driver, exactly once. Events are keyed by district, so each
// district is ordered within one partition, and an instance sees all earlier driver positions before a request.
import assert from 'node:assert/strict';
import { json, streams } from 'odradek/streams';
import { startCluster } from 'odradek/testing';

const DISTRICTS = ['Altona', 'Barmbek', 'Dulsberg', 'Eppendorf', 'Harburg', 'Wandsbek'];
const RIDES = 2_000;

const cluster = await startCluster({ edition: 2027, topics: [{ name: 'city', partitions: 6 }, 'trips'] });
const client = cluster.client();
const producer = client.producer({ value: json() });

/** Stores a driver's position, or gives a ride to the nearest driver, who is busy until the next report. */
function dispatch(drivers, { driver, ride, x, y }) {
  if (driver) return void drivers.set(driver, { x, y });
  const metres = (name) => Math.hypot(drivers.get(name).x - x, drivers.get(name).y - y);
  const [nearest = 'nobody'] = [...drivers.keys()].sort((a, b) => metres(a) - metres(b));
  drivers.delete(nearest);
  return { ride, driver: nearest };
}

/** Starts an instance. The drivers of a district are its state, which moves with it to another instance. */
function employ(dispatcher) {
  const app = streams(client, { applicationId: 'dispatchers' });
  const onRecord = (event, district) => {
    district.state ??= new Map();
    const trip = dispatch(district.state, event);
    if (trip) district.emit({ trip, district: district.key, dispatcher });
  };
  app.stream('city').process('drivers', { onRecord }).to('trips');
  void app.run();
  return app;
}

const random = (below) => Math.floor(Math.random() * below);
const events = Array.from({ length: 10 * RIDES }, (_, id) => {
  const what = id % 10 === 0 ? { ride: id } : { driver: `driver ${random(50)}` };
  return { topic: 'city', key: DISTRICTS[random(6)], value: { ...what, x: random(5000), y: random(5000) } };
});
const dispatchers = ['Ada', 'Bob', 'Cem'].map(employ);
await producer.sendMany(events.slice(0, events.length / 2));

const trips = [];
const consumer = client.consumer({ from: 'earliest', value: json() });
await consumer.assign('trips');
for await (const { value } of consumer) {
  if (trips.push(value) === RIDES) break;
  if (trips.length !== RIDES / 2) continue;
  await dispatchers[0].close(); // Ada leaves, and the other instances take over her districts.
  await producer.sendMany(events.slice(events.length / 2));
}
await Promise.all(dispatchers.map((dispatcher) => dispatcher.close()));
await cluster.stop();

for (const district of DISTRICTS) {
  const drivers = new Map();
  const expected = events.flatMap(({ key, value }) => (key === district && dispatch(drivers, value)) || []);
  const found = (field) => trips.filter((each) => each.district === district).map((each) => each[field]);
  assert.deepEqual(found('trip'), expected);
  console.log(
    `${district}: ${expected.length} rides by ${[...new Set(found('dispatcher'))].join(', then ')}`,
  );
}
