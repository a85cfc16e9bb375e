import { expect, test } from 'vitest';
import { stringifyExact } from '../../../src/core/client/exact-json.ts';
import { held } from '../../../src/core/client/producer/held-value.ts';
import { recordName, withRecordName } from '../../../src/core/platform/record-names.ts';
import { jsonSafe } from '../../../src/core/platform/text/json-safe.ts';

class Money {
  #cents = 5;
  cents() {
    return this.#cents;
  }
  toJSON() {
    return { cents: this.#cents };
  }
}

test('only the objects that have changed are replaced', () => {
  const date = new Date(1);
  const value = {
    id: 1,
    price: new Money(),
    url: new URL('http://a.test/'),
    tags: new Map([['a', new Set([date])]]),
  };
  const kept = held(value);
  expect(kept()).toBe(value);
  value.id = 2;
  date.setTime(2);
  expect(kept()).toEqual({ ...value, id: 1, tags: new Map([['a', new Set([new Date(1)])]]) });
  expect([kept().price.cents(), kept().url.hostname]).toEqual([5, 'a.test']);
});

test('changed bytes keep their class and their type name', () => {
  const bytes = withRecordName('Hash', Buffer.from('ab'));
  const kept = held({ bytes });
  bytes.fill(0);
  expect([kept().bytes.toString(), recordName(kept().bytes)]).toEqual(['ab', 'Hash']);
});

test('an error and a property that is not enumerable are kept', () => {
  const error = Object.assign(new Error('failed'), { attempt: 1 });
  const value = Object.defineProperty({ error, note: 'a' }, 'note', { enumerable: false });
  const kept = held(value);
  error.attempt = 2;
  value.note = 'b';
  expect([kept().error.message, kept().error.attempt, kept().note]).toEqual(['failed', 1, 'a']);
});

test('a result of toJSON that has a toJSON is taken as JSON.stringify takes it', () => {
  const user = {
    id: 1,
    password: 'x',
    toJSON(): object {
      const { password: _, ...rest } = this;
      return rest;
    },
  };
  const kept = held(user);
  user.id = 2;
  expect(JSON.stringify(kept())).toBe('{"id":1}');
});

test("a job's value keeps its bigints", () => {
  const value = jsonSafe({ n: 2n ** 60n, m: 1 });
  const kept = held(value);
  value.m = 2;
  expect(stringifyExact(kept())).toBe('{"n":1152921504606846976,"m":1}');
});

test('an instance is followed only into the properties that the serializer reads, and cycles end', () => {
  let reads = 0;
  class Entity {
    id = 1;
    self = this;
    manager = Object.defineProperty({}, 'all', { enumerable: true, get: () => ++reads });
  }
  const entity = new Entity();
  const kept = held(entity, { readsProperty: (name) => name !== 'manager' });
  entity.id = 2;
  expect([kept().id, reads]).toEqual([1, 0]);
});

test('an instance that was replaced by a similar one is kept itself', () => {
  const price = new Money();
  const value = { price, pattern: /a/, tags: ['b', 'a'] };
  const kept = held(value);
  Object.assign(value, { price: new Money(), pattern: /b/ });
  value.tags.push('c');
  expect(kept().price).toBe(price);
  expect([kept().pattern, kept().tags.sort()]).toEqual([/a/, ['a', 'b']]);
});

test('a cycle leads to the object as it was', () => {
  const order = { items: [] as { order: { id: number } }[], id: 1 };
  order.items.push({ order });
  const kept = held(order);
  order.id = 2;
  expect(kept().items[0]?.order.id).toBe(1);
});

test.each([
  ['as a map', { readsProperty: () => false }],
  ['by a partitioner', { readsProperty: (name: string) => name === 'id', readsAllFields: true }],
])('the public fields of an instance are kept if it is read %s', (_, reader) => {
  const value = Object.assign(new (class Order {})(), { id: 1, meta: { shard: 1 } });
  const kept = held(value, reader);
  value.meta.shard = 2;
  expect(kept().meta.shard).toBe(1);
});
