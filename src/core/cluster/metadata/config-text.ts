/**
 * Reads config values as Kafka's `ConfigDef` does. The metadata stores only the canonical form of a value, because
 * nodes of older releases compare it as exact text.
 */

import { itemsOf, type TopicConfigDefinition } from './topic-config-definition.ts';

const INTEGER = /^[+-]?0*\d{1,19}$/;
/** The decimal numbers of Java's `Double.parseDouble`, which allows the suffix of a literal. */
const DOUBLE = /^([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)[df]?$/i;
const PLAIN_DECIMAL = /^\d{1,19}(\.\d{1,19})?$/;

/** Parses text such as `.5` or `1.0E-4`. Returns NaN unless it is a finite decimal number. */
export function parseDouble(text: string): number {
  const number = Number(DOUBLE.exec(text.trim())?.[1]);
  return Number.isFinite(number) ? number : Number.NaN;
}

/**
 * Returns the form in which a value of this type is validated, stored and compared. Text that is not of the type is
 * only trimmed, so that validation rejects it.
 */
export function canonicalValue(type: TopicConfigDefinition['type'], value: string): string {
  const text = value.trim();
  switch (type) {
    case 'boolean':
      return /^(true|false)$/i.test(text) ? text.toLowerCase() : text;
    case 'int':
    case 'long':
      return INTEGER.test(text) ? String(BigInt(text)) : text;
    case 'double':
      // A plain decimal keeps its digits, so that tools that compare `1.0` with the described value see no drift.
      return PLAIN_DECIMAL.test(text) || Number.isNaN(parseDouble(text))
        ? text
        : decimalOf(parseDouble(text));
    case 'list':
      return itemsOf(text).join(',');
    default:
      return text;
  }
}

/** Writes a number without an exponent, unless that would need more digits than older releases accept. */
function decimalOf(number: number): string {
  const [, whole, fraction = '', exponent] = /^(\d)(?:\.(\d+))?e-(\d+)$/.exec(String(number)) ?? [];
  const plain = whole && `0.${'0'.repeat(Number(exponent) - 1)}${whole}${fraction}`;
  return plain && PLAIN_DECIMAL.test(plain) ? plain : String(number);
}
