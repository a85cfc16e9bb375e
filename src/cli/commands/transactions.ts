import type { Admin, TransactionDescription } from '../../client/node.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, flag, required } from '../options.ts';
import { say, sayJson, table } from '../output.ts';

interface TransactionOptions extends CommonOptions {
  readonly id: string;
}

const idArgument = required('Transactional id');

export const transactionsCommand = commandGroup('transactions', 'List, describe and abort transactions', [
  command('list', 'List the transactional ids, with the state of their last transaction', {
    parameters: { open: flag('List only open transactions') },
    examples: { 'Find transactions that may block read_committed consumers': '$0 transactions list --open' },
    run: list,
  }),
  command(
    'describe <id>',
    'Show the producer of a transactional id and the partitions of its open transaction',
    {
      parameters: { id: idArgument },
      examples: { 'Describe the transactional id payments': '$0 transactions describe payments' },
      run: describe,
    },
  ),
  command('abort <id>', 'Abort an open transaction, and fence its producer', {
    parameters: { id: idArgument },
    examples: { 'Abort a transaction without waiting for its timeout': '$0 transactions abort payments' },
    run: abort,
  }),
]);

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
