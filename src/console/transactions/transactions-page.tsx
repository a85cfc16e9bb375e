import { useEffect, useState } from 'preact/hooks';
import type { TransactionDescription, TransactionListing } from '../../client/index.ts';
import { Feed, pollIntervalFor, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { may, mayWriteToSomeTopic, onSomeTopic } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { duration, time } from '../text/format.ts';
import { Dialog, Form } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { notify } from '../ui/notice.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';

const transactions = new Feed(
  () => admin().listTransactions(),
  (known = []) => pollIntervalFor(known.length),
);

export function TransactionsPage() {
  useFeeds(transactions, onSomeTopic);
  const { path, query } = route.value;
  const { q = '' } = query;
  const [, id] = path;
  const known = transactions.value.value;
  const rows = (known ?? []).filter(({ transactionalId }) => transactionalId.includes(q));
  return (
    <>
      <header class="page-head">
        <h1>Transactions</h1>
        <SearchBox
          label="Search transactional ids"
          value={q}
          change={(value) => go(['transactions'], { q: value }, { replace: true })}
        />
      </header>
      {transactions.error.value && <Failure error={transactions.error.value} />}
      {known && (
        <section class="panel">
          <Table
            label="Transactions"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ transactionalId }) => transactionalId}
            linkOf={({ transactionalId }) => linkTo(['transactions', transactionalId], { q })}
            order={{ column: 1, isDown: true }}
          >
            <p>
              {known.length > 0
                ? 'No transactional ids match the search.'
                : may('describe')
                  ? 'No producer has used transactions yet.'
                  : 'There are no transactions that you are authorized to view.'}
            </p>
          </Table>
        </section>
      )}
      {id !== undefined && (
        <Transaction key={id} id={id} close={() => go(['transactions'], { q }, { replace: true })} />
      )}
    </>
  );
}

const isOpen = (state: string) => state === 'Ongoing';

const COLUMNS: readonly Column<TransactionListing>[] = [
  {
    title: 'Transactional id',
    width: 3,
    by: ({ transactionalId }) => transactionalId,
    cell: ({ transactionalId }) => transactionalId,
  },
  {
    title: 'State',
    width: 1.4,
    by: ({ state }) => (isOpen(state) ? 1 : 0),
    cell: ({ state }) => <span class={`tag ${isOpen(state) ? 'warning' : ''}`}>{state}</span>,
  },
  {
    title: 'Producer id',
    isNumber: true,
    isExtra: true,
    by: ({ producerId }) => producerId,
    cell: ({ producerId }) => producerId,
  },
];

function Transaction({ id, close }: { readonly id: string; readonly close: () => void }) {
  const [found, setFound] = useState<TransactionDescription>();
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    admin().describeTransaction(id).then(setFound, setError);
  }, []);
  const abort = async () => {
    await admin().abortTransaction(id);
    await transactions.refresh();
    notify(`Aborted the transaction of ${id}`);
    close();
  };
  return (
    <Dialog title={id} close={close}>
      {error !== undefined && <Failure error={error} />}
      {found && (
        <dl class="headers">
          <div>
            <dt>State</dt>
            <dd>{found.state}</dd>
          </div>
          {found.startedMs !== undefined && (
            <div>
              <dt>Last started</dt>
              <dd>{time(found.startedMs)}</dd>
            </div>
          )}
          <div>
            <dt>Timeout</dt>
            <dd>{duration(found.timeoutMs)}</dd>
          </div>
          <div>
            <dt>Producer</dt>
            <dd>
              {found.producerId}, epoch {found.producerEpoch}
            </dd>
          </div>
          <div>
            <dt>Partitions</dt>
            <dd>
              {found.partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(', ') || 'none'}
            </dd>
          </div>
        </dl>
      )}
      {found && isOpen(found.state) && mayWriteToSomeTopic() && (
        <Form submit={abort} action="Abort" isDanger>
          <p>
            Aborting hides the records of the transaction from read_committed consumers and fences its
            producer.
          </p>
        </Form>
      )}
    </Dialog>
  );
}
