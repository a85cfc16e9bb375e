// Requires only Node.js: node docs/examples/payments.mjs
//
// Books each transfer exactly once, although the booking process is killed repeatedly.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { json, Odradek, string } from 'odradek';
import { startCluster } from 'odradek/testing';

const ACCOUNTS = ['Ada', 'Bob', 'Cem', 'Dot'];
const TRANSFERS = 10_000;
const TRANSFERS_PER_BOOKKEEPER = 4_000;

const [, program, bootstrap] = process.argv;
if (bootstrap) await keepBooks(new Odradek({ edition: 2027, bootstrap }));
else await main();

/** Turns each transfer into a debit and a credit entry. Runs in the child process that gets killed. */
async function keepBooks(client) {
  process.once('disconnect', () => process.exit());
  const consumer = client.consumer({ group: 'bookkeeping', value: json() });
  consumer.subscribe('transfers');
  // The ledger entries and the consumer's offsets are committed atomically.
  await consumer.run(({ value }, { tx }) => tx.sendMany(entriesOf(value)), {
    // A restarted process uses the same id, which aborts any transaction that this process left open.
    transaction: { transactionalId: 'bookkeeper-1', value: json() },
  });
}

async function main() {
  const cluster = await startCluster({ edition: 2027, topics: ['transfers', 'ledger'] });
  const transfers = Array.from({ length: TRANSFERS }, (_, i) => {
    return { from: ACCOUNTS[i % 4], to: ACCOUNTS[(i + 1 + (i % 3)) % 4], cents: 1 + (i % 997) };
  });
  const producer = cluster.client().producer({ value: json() });
  const unsent = transfers.map((value) => ({ topic: 'transfers', value }));
  const sendMore = () => producer.sendMany(unsent.splice(0, TRANSFERS_PER_BOOKKEEPER));
  await sendMore();

  let bookkeeper;
  const employ = () => {
    bookkeeper = fork(program, [cluster.bootstrap]).once('exit', employ);
  };
  employ();
  const consumer = cluster.client().consumer({ from: 'earliest', key: string, value: json() });
  await consumer.assign('ledger');
  const ledger = [];
  for await (const entry of consumer) {
    ledger.push(entry);
    if (ledger.length === 2 * TRANSFERS) break;
    if (ledger.length % (2 * TRANSFERS_PER_BOOKKEEPER) > 0) continue;
    await sendMore(); // The bookkeeper is busy with these when it is killed.
    console.log(`${ledger.length} entries: the bookkeeper is killed, and another one takes over`);
    bookkeeper.kill('SIGKILL');
  }
  bookkeeper.off('exit', employ).kill();
  await cluster.stop();

  console.table(balancesOf(ledger));
  assert.deepEqual(balancesOf(ledger), balancesOf(transfers.flatMap(entriesOf)));
  console.log(`All ${TRANSFERS} transfers were booked exactly once.`);
}

function entriesOf({ from, to, cents }) {
  return [
    { topic: 'ledger', key: from, value: -cents },
    { topic: 'ledger', key: to, value: cents },
  ];
}

function balancesOf(entries) {
  const balances = {};
  for (const { key, value } of entries) balances[key] = (balances[key] ?? 0) + value;
  return balances;
}
