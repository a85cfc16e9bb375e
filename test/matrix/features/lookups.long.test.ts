/** Lookups in a topic whose producers may write a key to any partition. */
import { lookupsWith } from '../lookups.ts';
import { testRow } from '../row.ts';

testRow('lookups', lookupsWith({}));
