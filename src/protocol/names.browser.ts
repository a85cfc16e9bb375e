/** A page decodes too few messages to need the cache of `names.ts`. */

export { readUtf8 as readName } from './utf8.ts';
