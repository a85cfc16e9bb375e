/**
 * Compares two snapshots of the public surface. A line is `subject: description`. The words of a subject form a path,
 * and a description starts with `required` if a program must supply the subject.
 */

export interface Changes {
  /** The lines that can break a program, with `-` or `+` before each. */
  readonly breaks: readonly string[];
  readonly additions: readonly string[];
}

const subjectOf = (line: string): string => line.split(': ', 1)[0] ?? '';
const parentOf = (subject: string): string => subject.slice(0, subject.lastIndexOf(' '));

export function compare(before: readonly string[], today: readonly string[]): Changes {
  const [known, kept] = [new Set(before), new Set(today)];
  const subjects = new Set(before.map(subjectOf));
  const parents = new Set([...subjects, ...Array.from(subjects, parentOf)]);
  const isBreak = (line: string) =>
    subjects.has(subjectOf(line)) ||
    (line.startsWith(`${subjectOf(line)}: required`) && parents.has(parentOf(subjectOf(line))));
  const added = today.filter((line) => !known.has(line));
  const breaks = [
    ...before.filter((line) => !kept.has(line)).map((line) => `- ${line}`),
    ...added.filter(isBreak).map((line) => `+ ${line}`),
  ];
  const keyOf = (line: string) => subjectOf(line.slice(2));
  return {
    breaks: breaks.sort((a, b) => Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b))),
    additions: added.filter((line) => !isBreak(line)).map((line) => `+ ${line}`),
  };
}

/** Returns what a developer has to know about the changes, or an empty string if there are none. */
export function report({ breaks, additions }: Changes): string {
  const broken = [
    'Removed, changed or newly required, which can break released programs:',
    ...breaks,
    'Undo these changes. If every released program still works, or if a wrong result is corrected and',
    'docs/changelog.md says so, record them with: make surface ACCEPT_BREAKS=1',
  ];
  const added = [
    'Only added:',
    ...additions,
    ...(breaks.length > 0 ? [] : ['Record these with: make surface']),
  ];
  return [...(additions.length > 0 ? added : []), ...(breaks.length > 0 ? broken : [])].join('\n');
}
