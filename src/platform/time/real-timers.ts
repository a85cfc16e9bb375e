/** The real Node.js timer functions, even if a test installs fake timers. */

import { nextTick as tick } from 'node:process';
import timers from 'node:timers';
import { genuine } from './genuine.ts';

export const setTimeout = genuine('setTimeout', timers.setTimeout);
export const clearTimeout = genuine('clearTimeout', timers.clearTimeout);
export const setImmediate = genuine('setImmediate', timers.setImmediate);
export const nextTick = genuine('nextTick', tick);
