/** Compile-time tests of type inference and type errors. */

import { expectTypeOf, test } from 'vitest';
import { type Consumer, json, type OdradekClient, type Producer, string } from '../../../src/client/index.ts';

type Order = { readonly id: number };

const never = (_: (client: OdradekClient) => void) => {};

test('a consumer returns bytes or the types of its deserializers', () => {
  never((client) => {
    expectTypeOf(client.consumer()).toEqualTypeOf<Consumer<Uint8Array, Uint8Array>>();
    expectTypeOf(client.consumer({ group: 'g' })).toEqualTypeOf<Consumer<Uint8Array, Uint8Array>>();
    expectTypeOf(client.consumer({ key: string, value: json<Order>() })).toEqualTypeOf<
      Consumer<string, Order>
    >();
    expectTypeOf(client.consumer({ value: string })).toEqualTypeOf<Consumer<Uint8Array, string>>();
    expectTypeOf(client.consumer({ value: json() })).toEqualTypeOf<Consumer<Uint8Array, unknown>>();
    expectTypeOf(client.consumer<string, Order>({ key: string, value: json() })).toEqualTypeOf<
      Consumer<string, Order>
    >();
  });
});

test('a consumer of anything but bytes needs deserializers', () => {
  never((client) => {
    // @ts-expect-error: without deserializers it would hand out bytes as strings
    client.consumer<string, string>({ group: 'g' });
    // @ts-expect-error: the same without any options
    client.consumer<string, string>();
    // @ts-expect-error: the keys would be bytes
    client.consumer<string, string>({ group: 'g', value: string });
  });
});

test('a producer accepts strings and bytes, or the types of its serializers', () => {
  never((client) => {
    expectTypeOf(client.producer()).toEqualTypeOf<Producer<string | Uint8Array, string | Uint8Array>>();
    expectTypeOf(client.producer<string, string>({ acks: 1 })).toEqualTypeOf<Producer<string, string>>();
    expectTypeOf(client.producer({ key: string, value: json<Order>() })).toEqualTypeOf<
      Producer<string, Order>
    >();
    expectTypeOf(client.producer({ value: json<Order>() })).toEqualTypeOf<
      Producer<string | Uint8Array, Order>
    >();
    // `json()` without a type argument infers `unknown`, not the default of strings and bytes.
    expectTypeOf(client.producer({ value: json() })).toEqualTypeOf<Producer<string | Uint8Array, unknown>>();
    // @ts-expect-error: nothing says how an order becomes bytes
    client.producer<string, Order>({ key: string });
    // @ts-expect-error: the same without any options
    client.producer<string, Order>();
  });
});
