/**
 * `make live` starts a cluster and replays flight departures through it, while a web page consumes them live.
 * The page's code starts in `docs/examples/live/page/main.js`.
 */
import yargs from 'yargs';
import { hideBin } from 'yargs/helpers';
import { interruption } from '../../../src/cli/interrupt.ts';
import { integer } from '../../../src/cli/options.ts';
import { run, usage } from '../../../src/cli/run.ts';
import { Odradek } from '../../../src/client/node.ts';
import { Screen } from '../flights/screen.ts';
import { Stage } from '../flights/stage.ts';
import { replayDepartures } from './departures-board.ts';
import { PageServer } from './page-server.ts';

const TOPIC = 'flights';
const PARTITIONS = 6;
const PORT_DEFAULT = 7080;
/** At this speed a day takes a minute and a half. */
const SPEED_DEFAULT = 960;
const SPEED_MAX = 100_000;

await run('live', async () => {
  const { port, speed } = await usage(yargs(hideBin(process.argv)), 'live')
    .usage('live: replays flights through three nodes and serves a page that shows them as they depart')
    .option('port', {
      type: 'string',
      coerce: integer('--port', 0, 65_535),
      default: String(PORT_DEFAULT),
      describe: 'Port on which to serve the page; 0 picks a free port',
    })
    .option('speed', {
      type: 'string',
      coerce: integer('--speed', 1, SPEED_MAX),
      default: String(SPEED_DEFAULT),
      describe: 'Replay speed as a multiple of real time',
    })
    .parseAsync();
  // yargs has already printed the help text.
  if (port === undefined || process.argv.includes('--help') || process.argv.includes('-h')) return;
  await perform(Number(port), Number(speed));
});

async function perform(port: number, speed: number): Promise<void> {
  const signal = interruption();
  const screen = new Screen();
  const pages = await listen(port);
  const stage = await Stage.set({ allowedOrigins: pages.origins });
  process.on('exit', () => stage.clear());
  const { cluster } = stage;
  screen.event('starting three nodes');
  await cluster.up();
  const client = new Odradek({ edition: 2027, bootstrap: cluster.bootstrap, clientId: 'live' });
  await client.admin().createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 3 });
  pages.serve({ bootstrap: cluster.bootstrap, speed });
  screen.event(`open ${pages.url} in a browser; press Ctrl-C to stop`);
  const nodes = cluster.nodes.map(({ id, pid }) => `${pid} (node ${id})`).join(', ');
  screen.event(`to see a failover, kill -9 one of ${nodes}`);
  await replayDepartures({
    producer: client.producer({ lingerMs: 20, compression: 'none' }),
    topic: TOPIC,
    speed,
    signal,
    onFailure: (error) => screen.event(`not acknowledged: ${error.message}`),
  });
  screen.event('stopping');
  await client.close();
  await pages.close();
  await cluster.down();
  process.exit(0);
}

/** Falls back to a free port if the default port is in use. Fails if a custom port is in use. */
async function listen(port: number): Promise<PageServer> {
  try {
    return await PageServer.listen(port);
  } catch (error) {
    if (port === PORT_DEFAULT && (error as NodeJS.ErrnoException).code === 'EADDRINUSE')
      return PageServer.listen(0);
    throw error;
  }
}
