import { expect, test } from 'vitest';
import { registerTwin } from '../../../src/core/platform/process/twin-classes.ts';

/** Defines the classes again, as another copy of the package would. */
function loadCopy(id: string) {
  class Base extends Error {}
  class Derived extends Base {}
  registerTwin(`${id}Base`, Base);
  registerTwin(`${id}Derived`, Derived);
  return { Base, Derived };
}

test('a single copy keeps the built-in instanceof', () => {
  expect(Object.hasOwn(loadCopy('single').Base, Symbol.hasInstance)).toBe(false);
});

test('every copy recognizes the instances of the others, and nothing else', () => {
  const copies = [loadCopy('many'), loadCopy('many'), loadCopy('many')];
  for (const own of copies)
    for (const other of copies) {
      class Custom extends own.Derived {}
      expect(new other.Derived()).toBeInstanceOf(own.Base);
      expect(new Custom()).toBeInstanceOf(other.Derived);
      expect(new Custom()).toBeInstanceOf(Custom);
      expect(new other.Base()).not.toBeInstanceOf(own.Derived);
      expect(new other.Derived()).not.toBeInstanceOf(Custom);
      for (const value of [null, undefined, 'text', new Error()]) expect(value).not.toBeInstanceOf(own.Base);
    }
});
