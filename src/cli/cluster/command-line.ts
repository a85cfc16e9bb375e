import { createReadStream, existsSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { Argv } from 'yargs';
import { EDITION } from '../../core/platform/editions.ts';
import { DEFAULT_ISSUER } from '../../core/security/principal.ts';
import { CLUSTER_NAME } from '../cluster-command.ts';
import { interruption } from '../interrupt.ts';
import { commandEdition, EDITION_ENV, expandHome, integer, NUMERIC, oneText, optional } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { UsageError, usage } from '../run.ts';
import { LocalCluster, NODES, settleEdition } from './local-cluster.ts';
import type { NodeStatus } from './node-process.ts';
import { BASE_PORT, KAFKA_PORT_OFFSET, REGISTRY_PORT_OFFSET } from './ports.ts';

interface Common {
  readonly dir: string;
  readonly nodes?: number | undefined;
  readonly basePort?: number | undefined;
  readonly kafkaBasePort?: number | undefined;
  readonly machines?: number | undefined;
  readonly json: boolean;
}

interface OneNode extends Common {
  readonly node: number;
}

const NODES_MAX = 100;
const BASE_PORT_MAX = 63_000;

/** Defines the commands and options of `bin/cluster`. */
export function localClusterCommandLine(args: Argv): Argv<Common> {
  const cli = usage(args, CLUSTER_NAME)
    .usage(`${CLUSTER_NAME} <command>: run a cluster of node processes on this machine`)
    .option('nodes', {
      ...NUMERIC,
      defaultDescription: `${NODES}`,
      coerce: integer('--nodes', 1, NODES_MAX),
      describe: 'Number of nodes; the first three are voters',
    })
    .option('dir', {
      type: 'string',
      default: 'data/cluster',
      coerce: (value: unknown) => expandHome(oneText('--dir')(value) ?? ''),
      describe: 'Directory for data, logs and PID files',
    })
    .option('base-port', {
      ...NUMERIC,
      defaultDescription: `${BASE_PORT}`,
      coerce: integer('--base-port', 1, BASE_PORT_MAX),
      describe: `Node N listens on base port + N, and its schema registry on that port + ${REGISTRY_PORT_OFFSET}`,
    })
    .option('kafka-base-port', {
      ...NUMERIC,
      coerce: integer('--kafka-base-port', 1, 65_000),
      describe: `Base port of the Kafka listeners (default: base port + ${KAFKA_PORT_OFFSET})`,
    })
    .option('machines', {
      ...NUMERIC,
      coerce: integer('--machines', 1, NODES_MAX),
      describe: 'Place replicas as if the nodes shared this number of machines',
    })
    .option('json', { type: 'boolean', default: false, describe: 'Print JSON' });
  return addCommands(cli as unknown as Argv<Common>).demandCommand(
    1,
    'Specify a command: up, down, status, kill, stop, start or logs',
  );
}

function addCommands(cli: Argv<Common>): Argv<Common> {
  return cli
    .command(
      'up',
      'Start the nodes and wait until the cluster is writable',
      (command: Argv<Common>) =>
        command
          .option('secure', {
            type: 'boolean',
            default: false,
            describe: 'Enable TLS, authentication and ACLs, and print how to connect',
          })
          .option('issuer', {
            type: 'string',
            nargs: 1,
            coerce: optional('--issuer', issuerName),
            describe:
              'With --secure, accept end users of this issuer from local pages; client.env has its TOKEN_SECRET',
          }),
      up,
    )
    .command('down', 'Stop every node gracefully', (command) => command, down)
    .command('status', "Show each node's process id, state and listeners", (command) => command, status)
    .command('kill <node>', 'Kill a node with SIGKILL', oneNode, (argv) => end(argv, 'kill'))
    .command('stop <node>', 'Stop a node gracefully, moving partition leadership first', oneNode, (argv) =>
      end(argv, 'stop'),
    )
    .command('start <node>', 'Start a stopped node and wait until it is ready', oneNode, start)
    .command('logs <node>', "Print a node's log", oneNode, logs)
    .demandCommand(
      1,
      'Specify a command: up, down, status, kill, stop, start or logs',
    ) as unknown as Argv<Common>;
}

function oneNode(command: Argv<Common>) {
  return command.string('node').positional('node', {
    ...NUMERIC,
    demandOption: true,
    coerce: (value: unknown) => integer('<node>', 1, NODES_MAX)(value) ?? 0,
    describe: 'Node id',
  });
}

/** The nodes would reject an invalid name too, but only after the layout has stored it. */
function issuerName(name: string): string {
  if (/^[a-z][a-z\d]{0,31}$/.test(name) && name !== DEFAULT_ISSUER) return name;
  throw new UsageError(
    `--issuer must have up to 32 lowercase letters and digits, start with a letter, and not be ${DEFAULT_ISSUER}`,
  );
}

const open = ({ dir, nodes, basePort, kafkaBasePort, machines }: Common) =>
  LocalCluster.open(dir, { nodes, basePort, kafkaBasePort, machines });

async function up(
  options: Common & { readonly secure: boolean; readonly issuer: string | undefined },
): Promise<void> {
  const { dir, nodes, basePort, kafkaBasePort, machines, issuer, json } = options;
  if (issuer && !options.secure) throw new UsageError('--issuer requires --secure');
  const secure = options.secure || undefined;
  const startedMs = Date.now();
  const edition = await settleEdition(dir, commandEdition());
  const cluster = LocalCluster.create(dir, { nodes, basePort, kafkaBasePort, machines, secure, issuer });
  await cluster.up(interruption());
  const { security } = cluster;
  security?.addAdmin(cluster.bootstrap);
  const seconds = ((Date.now() - startedMs) / 1000).toFixed(1);
  const count = cluster.nodes.length;
  const { bootstrap, kafkaBootstrap: kafka, registries: schemas, consoleUrl } = cluster;
  if (json) sayJson({ bootstrap, kafka, schemas, console: consoleUrl, nodes: await cluster.status() });
  else {
    say(`${count} node${count === 1 ? ' is' : 's are'} ready after ${seconds} s.`);
    say(`bootstrap: ${bootstrap}\nkafka: ${kafka}`);
    // Omit the schema registry URLs for a secure cluster, where they do not work without credentials.
    if (!security) say(`schemas: ${schemas}`);
    say(`console: ${consoleUrl}`);
  }
  const howToConnect = security?.writeClientConfigs(bootstrap, kafka);
  if (!json && howToConnect) say(howToConnect);
  if (edition === null)
    process.stderr.write(
      `This cluster predates editions, and keeps the original defaults. To adopt edition ${EDITION}, read docs/reference/editions.md, run "${CLUSTER_NAME} down", and start it with ${EDITION_ENV}=${EDITION}.\n`,
    );
  const without = cluster.nodes.filter(({ hasRegistryPort }) => !hasRegistryPort).map(({ id }) => id);
  if (without.length > 0)
    process.stderr.write(
      `The schema registry port of node ${without.join(', ')} is in use; use /registry on the node's own port.\n`,
    );
}

async function down(argv: Common): Promise<void> {
  const ended = await open(argv).down();
  if (argv.json) sayJson({ stopped: ended });
  else say(ended.length === 0 ? 'No node was running.' : 'All nodes are stopped.');
}

async function status(argv: Common): Promise<void> {
  const nodes = await open(argv).status();
  if (argv.json) sayJson(nodes);
  else for (const each of nodes) say(line(each));
}

function line({ id, state, pid, listeners, waitingFor }: NodeStatus): string {
  const note = waitingFor ? `waits for ${waitingFor}` : '';
  return `node ${id}  ${state.padEnd(8)}  pid ${pid ?? '-'}  ${listeners.join(' ')}  ${note}`.trimEnd();
}

async function end(argv: OneNode, how: 'kill' | 'stop'): Promise<void> {
  const ended = await open(argv).node(argv.node).end(how);
  if (argv.json) sayJson({ node: argv.node, ended });
  else if (!ended) say(`Node ${argv.node} was not running.`);
  else say(`Node ${argv.node} is ${how === 'kill' ? 'killed' : 'stopped'}.`);
}

async function start(argv: OneNode): Promise<void> {
  await settleEdition(argv.dir, commandEdition());
  const cluster = open(argv);
  await cluster.start(argv.node);
  if (argv.json) sayJson(await cluster.node(argv.node).status());
  else say(`Node ${argv.node} is ready.`);
}

async function logs(argv: OneNode): Promise<void> {
  const file = open(argv).node(argv.node).logFile;
  if (!existsSync(file)) throw new Error(`node ${argv.node} has no log yet (${file})`);
  await pipeline(createReadStream(file), process.stdout, { end: false });
}
