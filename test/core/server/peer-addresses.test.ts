import { expect, test } from 'vitest';
import { type AddressSources, PeerAddresses } from '../../../src/core/server/peers/peer-addresses.ts';

type Known = { readonly [Source in keyof AddressSources]?: string };

function peerAt(first: Known) {
  let known = first;
  const addresses = new PeerAddresses({
    configured: () => known.configured,
    voting: () => known.voting,
    registered: () => known.registered,
  });
  const learn = (more: Known) => {
    known = { ...known, ...more };
  };
  return { addresses, learn };
}

test('the configured address is tried first, then each other one until the peer is found', () => {
  const { addresses } = peerAt({ configured: 'a', registered: 'b', voting: 'c' });
  const tried: (string | undefined)[] = [];
  for (let attempt = 0; attempt < 4; attempt++) {
    const url = addresses.urlOf(1);
    tried.push(url);
    addresses.missed(1, url ?? '');
  }
  expect(tried).toEqual(['a', 'b', 'c', 'a']);
  expect(addresses.found(1, 'b')).toBe(false);
  expect(addresses.urlOf(1)).toBe('b');
});

test('a failure at an address other than the current one is ignored', () => {
  const { addresses } = peerAt({ configured: 'a', registered: 'b' });
  addresses.found(1, 'b');
  addresses.missed(1, 'a');
  expect(addresses.urlOf(1)).toBe('b');
});

test('an unknown peer has no address, and a re-registered peer has its new one', () => {
  const { addresses, learn } = peerAt({});
  expect(addresses.urlOf(1)).toBeUndefined();
  learn({ registered: 'a' });
  expect(addresses.urlOf(1)).toBe('a');
  learn({ registered: 'b' });
  expect(addresses.urlOf(1)).toBe('b');
});

test('an announced address applies until the peer registers again', () => {
  const { addresses, learn } = peerAt({ registered: 'a' });
  addresses.announced(1, 'b');
  expect(addresses.urlOf(1)).toBe('b');
  learn({ registered: 'c' });
  expect(addresses.urlOf(1)).toBe('c');
});

test('a refused connection means a dead peer only at its current address', () => {
  const { addresses, learn } = peerAt({ configured: 'a' });
  expect(addresses.isCurrentAddress(1, 'a')).toBe(true);
  learn({ registered: 'public' });
  expect(addresses.isCurrentAddress(1, 'public')).toBe(true);
  // The peer was never reached at this address, so it may have moved long ago.
  expect(addresses.isCurrentAddress(1, 'a')).toBe(false);
  addresses.found(1, 'a');
  expect(addresses.isCurrentAddress(1, 'a')).toBe(true);
  learn({ registered: 'elsewhere' });
  expect(addresses.isCurrentAddress(1, 'a')).toBe(false);
  expect(addresses.found(1, 'elsewhere')).toBe(true);
});
