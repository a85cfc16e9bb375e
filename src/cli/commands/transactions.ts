import type { Argv } from 'yargs';
import type { Admin, TransactionDescription } from '../../client/node.ts';
import { printable } from '../../platform/text/printable.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, example } from '../options.ts';
import { say, sayJson, table } from '../output.ts';

interface TransactionOptions extends CommonOptions {
  readonly id: string;
}

/** Defines the commands `odradek transactions list|describe|abort`. */
export function transactionsCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('transactions', 'List, describe and abort transactions', (transactions) =>
    transactions
      .command(
        'list',
        'List the transactional ids, with the state of their last transaction',
        (command: Argv<CommonOptions>) =>
          command
            .option('open', { type: 'boolean', default: false, describe: 'List only open transactions' })
            .example(
              example(
                '$0 transactions list --open',
                'Find transactions that may block read_committed consumers',
              ),
            ),
        list,
      )
      .command(
        'describe <id>',
        'Show the producer of a transactional id and the partitions of its open transaction',
        (command: Argv<CommonOptions>) =>
          named(command).example(
            example('$0 transactions describe payments', 'Describe the transactional id payments'),
          ),
        describe,
      )
      .command(
        'abort <id>',
        'Abort an open transaction, and fence its producer',
        (command: Argv<CommonOptions>) =>
          named(command).example(
            example('$0 transactions abort payments', 'Abort a transaction without waiting for its timeout'),
          ),
        abort,
      )
      .demandCommand(1, 'Specify a subcommand: list, describe or abort'),
  );
}

const named = (command: Argv<CommonOptions>) =>
  command.positional('id', { type: 'string', demandOption: true, describe: 'Transactional id' });

function list({ bootstrap, json, open }: CommonOptions & { readonly open: boolean }): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const listed = await admin.listTransactions({ open });
    if (json) sayJson(listed);
    else
      say(
        table(
          ['transactional id', 'state', 'producer id'],
          listed.map(({ transactionalId, state, producerId }) => [transactionalId, state, producerId]),
        ),
      );
  });
}

function describe({ bootstrap, json, id }: TransactionOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const described = await find(admin, id);
    if (json) sayJson(described);
    else say(asText(described));
  });
}

function abort({ bootstrap, json, id }: TransactionOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const { state } = await find(admin, id);
    if (state !== 'Ongoing')
      throw new Error(`"${id}" has no open transaction to abort; the state of its last one is ${state}`);
    await admin.abortTransaction(id);
    if (json) sayJson({ aborted: id });
    else say(`aborted the transaction of ${printable(id)}; its producer is fenced`);
  });
}

async function find(admin: Admin, id: string): Promise<TransactionDescription> {
  try {
    return await admin.describeTransaction(id);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'TRANSACTIONAL_ID_NOT_FOUND'))
      throw error;
    throw new Error(`there is no transactional id "${id}"; "odradek transactions list" shows all ids`);
  }
}

function asText(described: TransactionDescription): string {
  const { transactionalId, state, producerId, producerEpoch, timeoutMs, startedMs, partitions } = described;
  const started = startedMs === undefined ? '' : `  began ${new Date(startedMs).toISOString()}`;
  const head = `${printable(transactionalId)}  ${state}${started}  timeout ${timeoutMs} ms`;
  const producer = `producer ${producerId}, epoch ${producerEpoch}`;
  if (partitions.length === 0) return [head, producer].join('\n');
  const rows = partitions.map(({ topic, partition }) => [topic, partition]);
  return [head, producer, '', table(['topic', 'partition'], rows)].join('\n');
}
