import * as fc from 'fast-check';
import { faultKind } from './fault.ts';

/** Makes the object stores reject all requests, or let them time out. */
export const storeOutage = faultKind({
  kind: 'storeOutage',
  weight: 0,
  params: fc.record({ state: fc.constantFrom('isDown', 'isHanging') }),
  inject: ({ state }, { cluster: { objectStores } }) => {
    for (const store of objectStores) store[state] = true;
    return () => {
      for (const store of objectStores) store[state] = false;
    };
  },
});

const rate = fc.constantFrom(0.2, 0.05, 0);

/** Makes some requests to the object stores fail, lose their response, arrive late or take long. */
export const flakyStore = faultKind({
  kind: 'flakyStore',
  weight: 0,
  params: fc.record({ failure: rate, lostResponse: rate, late: rate, slow: fc.constantFrom(0.8, 0.2, 0) }),
  inject: (faults, { cluster: { objectStores } }) => {
    for (const store of objectStores) store.faults = faults;
    return () => {
      for (const store of objectStores) if (store.faults === faults) store.faults = {};
    };
  },
});
