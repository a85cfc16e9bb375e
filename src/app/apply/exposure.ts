/** Decides whether end users may read a part. A grant opens the whole history of a topic, and what old instances write. Pure. */

import type { MarkedGrant, MarkedPart } from './mark.ts';
import type { Declared, Findings, Observed } from './types.ts';

interface Subject {
  /** A declared part with `endUsers`. */
  readonly part: MarkedPart;
  /** The applied part that has written the topic so far. */
  readonly writer: MarkedPart | undefined;
  /** The columns in the existing records. Undefined if they may have any, and empty if there are no records. */
  readonly had: readonly string[] | undefined;
}

export function checkExposure(
  subject: Subject,
  declared: Declared,
  observed: Observed,
  found: Findings,
): void {
  const { part, writer, had } = subject;
  const { kind, name, columns } = part;
  const undeclared = columns && had?.filter((column) => !columns.includes(column));
  const hasUndeclared = columns !== undefined && undeclared?.length !== 0;
  const remedy = `Declare it under a new name, with table: ${JSON.stringify(part.table)}`;
  if (kind === 'queue' && part.endUsers === 'all')
    found.problems.push(
      `endUsers: 'all' would expose the values of the jobs of ${name}. Use 'own', or a pattern of job ids such as ['public/*'].`,
    );
  else if (hasUndeclared && !isReadAlready(subject, declared, observed))
    found.problems.push(
      `End users could read undeclared columns in the earlier records of the table ${name}. ${remedy}.`,
    );
  else if (hasUndeclared)
    found.notes.push(
      `Warning: end users can still read these columns in the earlier records of the table ${name}: ${undeclared?.join(', ') ?? 'all'}. ${remedy}, to hide them.`,
    );
  else if (writer ? !writer.endUsers : had === undefined)
    found.notes.push(
      `Warning: end users can also read the earlier records of the ${kind} ${name}, and what old instances write.`,
    );
  const added = writer?.endUsers && had && columns?.filter((column) => !had.includes(column));
  if (added?.length)
    found.notes.push(
      `Warning: end users can read the new columns of the table ${name}: ${added.join(', ')}. A rollback leaves them in the records that were written meanwhile.`,
    );
}

/** True if nobody gains access to the existing records. */
function isReadAlready({ part, writer }: Subject, declared: Declared, { marks, acls }: Observed): boolean {
  if (!writer?.endUsers) return false;
  if (!acls) return writer.endUsers === 'all' || part.endUsers === 'own';
  const isOfPart = ({ exposes }: MarkedGrant) => exposes === part.name;
  const granted = marks.find(({ name }) => name === declared.name)?.grants.filter(isOfPart) ?? [];
  return declared.grants.filter(isOfPart).every((wanted) => granted.some((grant) => covers(grant, wanted)));
}

function covers(grant: MarkedGrant, { principal, role, keys }: MarkedGrant): boolean {
  if (grant.principal !== principal) return false;
  if (grant.role === 'consumer') return true;
  return grant.role === role && (keys ? keys.every((each) => grant.keys?.includes(each)) : !grant.keys);
}
