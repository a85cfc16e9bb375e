import type { Meter } from '../ports.ts';

const ignored = { add: () => {}, observe: () => {} };

/** Measures nothing: for simulations, for tests, and wherever no meter is given. */
export const silentMeter: Meter = {
  counter: () => ignored,
  histogram: () => ignored,
  onScrape: () => {},
  scrape: async () => ({ contentType: 'text/plain; charset=utf-8', body: '' }),
  now: () => 0,
};
