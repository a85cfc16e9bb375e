/** `make shop`: runs the example with a temporary database. Without a terminal, it exits after the first orders. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Postgres } from '../../counterparts/postgres.ts';

const postgres = await Postgres.start();
const shop = spawn(process.execPath, ['docs/examples/shop/server.mjs'], {
  env: { ...process.env, DATABASE_URL: postgres.url },
  stdio: [process.stdin.isTTY ? 'inherit' : 'ignore', 'inherit', 'inherit'],
});
// Ctrl-C also stops the database, so the example has nothing left to clean up.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => shop.kill('SIGKILL'));
const [status] = await once(shop, 'close');
await postgres.stop();
process.exitCode = status ?? 130;
