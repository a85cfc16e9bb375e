import { DescribeTransactions } from '../../../protocol/messages/describe-transactions.ts';
import { serves } from '../serves.ts';

export const describeTransactions = serves(DescribeTransactions, ({ transactions }, request) =>
  transactions.describe(request),
);
