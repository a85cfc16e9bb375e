import { performance } from 'node:perf_hooks';
import type { Clock } from '../ports.ts';
import { unfaked } from './unfaked.ts';

const wallMs = unfaked('Date', Date).now;
/**
 * The real `performance.now`. A test's fake timers can override the method on the instance, so it is taken
 * from the prototype. Bun has none on the prototype, so there the instance's method is used.
 */
const { now = performance.now } = Object.getPrototypeOf(performance) as Partial<typeof performance>;
const monotonicMs = now.bind(performance);

export const nodeClock: Clock = { wallMs: () => wallMs(), monotonicMs: () => monotonicMs() };

/** Returns the time as the application sees it, which fake timers change. BullMQ counts its delays by that. */
export const applicationTimeMs = (): number => Date.now();
