/** Bounds the size of client input in log lines. JSON writes a control character as six characters. */

import { printableJson } from '../text/printable.ts';

/** Escape sequences may lengthen a string by this much, which allows 20 control characters or 100 quotes. */
const ESCAPE_GROWTH_MAX = 100;
const ESCAPED = /["\\\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** Truncates a string at `lengthMax`, or earlier if it needs too many escape sequences. */
export function logText(text: string, lengthMax = text.length): string {
  if (text.length <= lengthMax && text.search(ESCAPED) < 0) return text;
  let kept = text.slice(0, lengthMax);
  let growth = 0;
  for (const { 0: character, index } of kept.matchAll(ESCAPED)) {
    growth += printableJson(JSON.stringify(character)).length - `"${character}"`.length;
    if (growth <= ESCAPE_GROWTH_MAX) continue;
    kept = kept.slice(0, index);
    break;
  }
  return kept.length < text.length ? `${kept}... (${text.length} characters)` : text;
}

/** Returns a copy of plain objects and arrays in which `logText` has been applied to every string. */
export function withLogTexts<Value>(value: Value): Value {
  if (typeof value === 'string') return logText(value) as Value;
  if (Array.isArray(value)) return value.map(withLogTexts) as Value;
  if (value?.constructor !== Object) return value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withLogTexts(each)])) as Value;
}
