import type { Meter } from '../ports.ts';

const ignored = { add: () => {}, observe: () => {} };

/** A no-op meter, used in simulations, in tests and as the default. */
export const silentMeter: Meter = {
  counter: () => ignored,
  histogram: () => ignored,
  onScrape: () => {},
  scrape: async () => ({ contentType: 'text/plain; charset=utf-8', body: '' }),
  now: () => 0,
};
