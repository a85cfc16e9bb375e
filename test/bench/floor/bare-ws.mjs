/**
 * The least that a `ws` server can do for each request of the benchmark, with the system calls of a node. The first
 * byte of a request selects an echo, a synced append in the thread pool, or the two reads of a lookup.
 */
import { constants, openSync, readSync, write, writeFileSync } from 'node:fs';
import { WebSocketServer } from 'ws';

const BLOCK_BYTES = 4096;
const BLOCKS = 4096;
const RECORD_BYTES = 180;

writeFileSync('table', Buffer.alloc(BLOCKS * BLOCK_BYTES, 1));
const table = openSync('table', 'r');
const log = openSync('log', constants.O_CREAT | constants.O_WRONLY | constants.O_APPEND | constants.O_DSYNC);
const block = Buffer.alloc(BLOCK_BYTES);
const anywhere = () => Math.floor(Math.random() * BLOCKS) * BLOCK_BYTES;

const handlers = [
  (request, respond) => respond(request),
  (request, respond) => write(log, request, () => respond(request.subarray(0, 40))),
  (_, respond) => {
    const record = Buffer.allocUnsafe(RECORD_BYTES);
    readSync(table, block, 0, BLOCK_BYTES, anywhere());
    readSync(table, record, 0, RECORD_BYTES, anywhere());
    respond(record);
  },
];

const server = new WebSocketServer({ host: '127.0.0.1', port: Number(process.argv[2]) }, () => console.log('ready'));
server.on('connection', (socket) => {
  const respond = (response) => socket.send(response);
  socket.on('message', (request) => handlers[request[0]](request, respond));
});
