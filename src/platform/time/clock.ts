import { performance } from 'node:perf_hooks';
import type { Clock } from '../ports.ts';
import { unfaked } from './unfaked.ts';

const wallMs = unfaked('Date', Date).now;
/**
 * Fake timers can shadow `performance.now`, so prefer the prototype's method. Bun defines it only on the
 * instance.
 */
const { now = performance.now } = Object.getPrototypeOf(performance) as Partial<typeof performance>;
const monotonicMs = now.bind(performance);

export const nodeClock: Clock = { wallMs: () => wallMs(), monotonicMs: () => monotonicMs() };
