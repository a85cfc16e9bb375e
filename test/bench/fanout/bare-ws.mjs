/** The cheapest fan-out with the `ws` package: readers connect to `/KEY`, and a message starts with its key. */
import { WebSocketServer } from 'ws';

const readers = new Map();
const server = new WebSocketServer({ host: '127.0.0.1', port: Number(process.argv[2]) }, () => console.log('ready'));
server.on('connection', (socket, { url }) => {
  const key = url.slice(1);
  readers.set(key, (readers.get(key) ?? new Set()).add(socket));
  socket.on('message', (data) => {
    for (const reader of readers.get(data.toString('latin1', 0, data.indexOf(' '))) ?? []) reader.send(data);
  });
});
