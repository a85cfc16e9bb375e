import { performance } from 'node:perf_hooks';
import type { Clock } from '../ports.ts';
import { genuine } from './genuine.ts';

const wallMs = genuine('Date', Date).now;
/**
 * A fake may hide the method of `performance` itself, but not that of its prototype. Bun has it on the object alone.
 */
const { now = performance.now } = Object.getPrototypeOf(performance) as Partial<typeof performance>;
const monotonicMs = now.bind(performance);

export const nodeClock: Clock = { wallMs: () => wallMs(), monotonicMs: () => monotonicMs() };
