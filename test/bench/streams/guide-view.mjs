/** The application of the live views guide. It responds to each message with its metrics and costs. */
import { subscribe } from 'node:diagnostics_channel';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { Odradek } from 'odradek';
import { count, streams, sum } from 'odradek/streams';

const sockets = [];
subscribe('net.client.socket', ({ socket }) => sockets.push(socket));
const delays = monitorEventLoopDelay();
delays.enable();

const client = new Odradek({ edition: 2027, bootstrap: process.argv[2] });
const app = streams(client, { applicationId: 'reports' });
const customers = app.captured('shop.public.customers');
const sales = app
  .captured('shop.public.orders')
  .join('sales', customers, (order, { name, country }) => ({ ...order, name, country }), { on: (order) => order.customer });
sales
  .groupBy((sale) => sale.country)
  .aggregate('by-country', { orders: count(), total: sum((sale) => sale.price) })
  .to('revenue');
sales.top('largest', 10, (sale) => sale.price).to('leaders');
sales.keyBy('by-owner', (sale) => `${sale.customer}/${sale.id}`).to('own-orders');

process.on('message', () => {
  const { maxRSS, userCPUTime, systemCPUTime } = process.resourceUsage();
  process.send({
    ...app.metrics(),
    peakMiB: maxRSS / 1024,
    cpuSeconds: (userCPUTime + systemCPUTime) / 1e6,
    stallMs: delays.max / 1e6,
    bytesRead: sockets.reduce((total, { bytesRead }) => total + bytesRead, 0),
  });
});
process.once('disconnect', () => app.close());
await app.run();
await client.close();
