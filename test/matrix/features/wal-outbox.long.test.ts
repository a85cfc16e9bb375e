import { outboxFeature } from '../outbox.ts';
import { testRow } from '../row.ts';

testRow('wal-outbox', outboxFeature({ prefix: 'odradek' }));
