/** Computes hourly delays per airport, and reports each commit to the parent process. With a directory, it uses lmdb. */
import { Odradek } from 'odradek';
import { count, lmdb, max, streams, sum, tumbling } from 'odradek/streams';

const [bootstrap, directory] = process.argv.slice(2);
const client = new Odradek({ bootstrap });
const app = streams(client, {
  applicationId: 'delays',
  standbyReplicas: 1,
  // The producer can stall for one partition while its leader restarts.
  idleTimeoutMs: 60_000,
  ...(directory && { storage: lmdb({ directory }) }),
});
const flights = app.stream('flights', { timestamp: (flight) => flight.dateMs });
const delays = { flights: count(), total: sum((flight) => flight.delay), worst: max((flight) => flight.delay) };

flights.groupByKey().window(tumbling({ hours: 1 })).aggregate('by-origin', delays).final().to('origin');
// While one task fails over, the others run days ahead in event time. Its watermark keeps the windows open.
flights
  .groupBy((flight) => flight.destination)
  .window(tumbling({ hours: 1 }))
  .aggregate('by-destination', delays)
  .updates()
  .coalesce()
  .to('destination');

app.on('commit', () => process.send('commit'));
process.once('SIGTERM', () => app.close());
process.once('disconnect', () => process.exit());
await app.run();
await client.close();
process.disconnect();
