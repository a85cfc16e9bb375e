/**
 * `make demo` starts a cluster and streams real flight data through it, while it kills a node and a consumer.
 * It then checks the results against the source file. Start with `run-demo.ts`.
 */
import yargs from 'yargs';
import { hideBin } from 'yargs/helpers';
import { integer } from '../../../src/cli/options.ts';
import { run, usage } from '../../../src/cli/run.ts';
import { runDemo } from './run-demo.ts';
import { Screen } from './screen.ts';
import { Stage } from './stage.ts';

const FLIGHTS_DEFAULT = 300_000;
const FLIGHTS_MAX = 3_000_000;
const EXIT_INTERRUPTED = 130;

await run('demo', async () => {
  const { flights } = await usage(yargs(hideBin(process.argv)), 'demo')
    .usage(
      'demo: replays real flight data through three nodes, kills a node and a consumer, and checks the results',
    )
    .option('flights', {
      type: 'string',
      coerce: integer('--flights', 1000, FLIGHTS_MAX),
      default: process.env.FLIGHTS || String(FLIGHTS_DEFAULT),
      describe: 'Number of departures to replay (or set the environment variable FLIGHTS)',
    })
    .parseAsync();
  // yargs has already printed the help text.
  if (flights === undefined || process.argv.includes('--help') || process.argv.includes('-h')) return;
  await perform(Number(flights));
});

async function perform(flights: number): Promise<void> {
  const stage = await Stage.set();
  // Stop the nodes and consumers and remove the data directory on exit.
  process.on('exit', () => stage.clear());
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      process.stderr.write('\ndemo: interrupted; cleaning up\n');
      process.exit(EXIT_INTERRUPTED);
    });
  }
  try {
    await runDemo(flights, stage, new Screen());
  } catch (error) {
    for (const line of stage.recentWarnings()) process.stderr.write(`${line}\n`);
    throw error;
  }
  process.exit(0);
}
