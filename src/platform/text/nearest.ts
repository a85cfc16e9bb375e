/** Only this many characters are compared, since longer input is not a typo. */
const CHARS_MAX = 64;

/** Returns the known word closest to `word`, for "did you mean" hints. Case and punctuation are ignored. */
export function nearest(word: string, known: Iterable<string>): string | undefined {
  const typed = plain(word);
  let best: { readonly known: string; readonly distance: number } | undefined;
  for (const each of known) {
    const distance = editDistance(typed, plain(each), best?.distance ?? CHARS_MAX);
    if (!best || distance < best.distance) best = { known: each, distance };
  }
  return best?.known;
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
