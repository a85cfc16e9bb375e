// Requires only Node.js: node docs/examples/ride-hailing.mjs
//
// A consumer group matches ride requests to drivers. Events are keyed by district, so each district is
// ordered within one partition, and a consumer sees all earlier driver positions before a request.
import assert from 'node:assert/strict';
import { json, string } from 'odradek';
import { startCluster } from 'odradek/testing';

const DISTRICTS = ['Altona', 'Barmbek', 'Dulsberg', 'Eppendorf', 'Harburg', 'Wandsbek'];
const RIDES = 2_000;

const cluster = await startCluster({ topics: [{ name: 'city', partitions: 6 }, 'trips'] });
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

/** Adds a member to the group. It tracks the drivers of its districts in memory, with no database. */
function employ(dispatcher) {
  const consumer = client.consumer({ group: 'dispatchers', key: string, value: json(), autoCommit: false });
  let city = {};
  // After a rebalance, rebuild the state by replaying the assigned partitions.
  const onAssigned = () => {
    city = {};
    consumer.seekToBeginning();
  };
  consumer.subscribe('city', { onAssigned });
  const work = async () => {
    for await (const { key: district, value: event } of consumer) {
      city[district] ??= new Map();
      const trip = dispatch(city[district], event);
      if (trip) void producer.send({ topic: 'trips', value: { ...trip, district, dispatcher } });
    }
  };
  void work();
  return consumer;
}

const random = (below) => Math.floor(Math.random() * below);
const events = Array.from({ length: 10 * RIDES }, (_, id) => {
  const what = id % 10 === 0 ? { ride: id } : { driver: `driver ${random(50)}` };
  return { topic: 'city', key: DISTRICTS[random(6)], value: { ...what, x: random(5000), y: random(5000) } };
});
const dispatchers = ['Ada', 'Bob', 'Cem'].map(employ);
await producer.sendMany(events.slice(0, events.length / 2));

const trips = new Map();
const consumer = client.consumer({ from: 'earliest', value: json() });
await consumer.assign('trips');
for await (const { value: trip } of consumer) {
  if (trips.has(trip.ride)) continue;
  trips.set(trip.ride, trip);
  if (trips.size === RIDES) break;
  if (trips.size !== RIDES / 2) continue;
  await dispatchers[0].close(); // Ada has left the group, and the other members take over her districts.
  await producer.sendMany(events.slice(events.length / 2));
}
for (const dispatcher of dispatchers) await dispatcher.close();
await producer.flush();
await cluster.stop();

for (const district of DISTRICTS) {
  const drivers = new Map();
  const expected = events.flatMap(({ key, value }) => (key === district && dispatch(drivers, value)) || []);
  const found = expected.map(({ ride }) => trips.get(ride));
  assert.deepEqual(
    found.map(({ ride, driver }) => ({ ride, driver })),
    expected,
  );
  console.log(
    `${district}: ${found.length} rides by ${[...new Set(found.map((each) => each.dispatcher))].join(', then ')}`,
  );
}
