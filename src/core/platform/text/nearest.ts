/** Only this many characters are compared, since longer input is not a typo. */
const CHARS_MAX = 64;

/** More edits than these make another word of any name. */
const EDITS_MAX = 3;

/**
 * Returns the known word that `word` probably stands for, if any is close: one edit in four characters, two swapped
 * letters, or missing or extra parts such as a unit. Case and punctuation are ignored.
 */
export function nearest(word: string, known: Iterable<string>): string | undefined {
  const typed = plain(word);
  let best: string | undefined;
  let least = CHARS_MAX;
  for (const each of known) {
    const distance = distanceIfClose(typed, plain(each));
    if (distance < least) [best, least] = [each, distance];
  }
  return best;
}

/** Returns the end of an error message that suggests the nearest known word, or nothing if none is close. */
export function didYouMean(word: string, known: Iterable<string>): string {
  const similar = nearest(word, known);
  return similar === undefined ? '' : `; did you mean ${similar}?`;
}

function distanceIfClose(a: string, b: string): number {
  const [short, long] = a.length < b.length ? [a, b] : [b, a];
  const extra = long.length - short.length;
  let found = 0;
  if (extra <= (short.length < 3 ? Math.min(1, short.length) : short.length)) {
    for (const letter of long) if (letter === short[found]) found++;
    if (found === short.length) return extra;
  }
  const distance = editDistance(a, b, EDITS_MAX + 1);
  const sorted = (text: string) => [...text].sort().join();
  const edits = distance === 2 && sorted(a) === sorted(b) ? 1 : distance;
  return edits <= Math.min(EDITS_MAX, (long.length + 1) / 4) ? edits : CHARS_MAX;
}

function plain(word: string): string {
  return word
    .slice(0, CHARS_MAX)
    .toLowerCase()
    .replace(/[^a-z0-9]/g, '');
}

/** One row of distances. It is shared, because a request can ask for thousands of hints. */
const row = new Uint8Array(CHARS_MAX + 1);

/** Returns the Levenshtein distance between two strings, or `limit` as soon as it cannot be smaller than that. */
function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit;
  for (let j = 0; j <= b.length; j++) row[j] = j;
  for (let i = 1; i <= a.length; i++) {
    let diagonal = i - 1;
    let least = i;
    row[0] = i;
    for (let j = 1; j <= b.length; j++) {
      const replace = diagonal + (a.charCodeAt(i - 1) === b.charCodeAt(j - 1) ? 0 : 1);
      diagonal = row[j];
      row[j] = Math.min(replace, diagonal + 1, row[j - 1] + 1);
      least = Math.min(least, row[j]);
    }
    if (least >= limit) return limit;
  }
  return row[b.length];
}
