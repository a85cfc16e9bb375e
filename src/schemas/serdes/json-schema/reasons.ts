/** Finds the reason of a failed validation among the errors of `@cfworker/json-schema`. */

import type { OutputUnit } from '@cfworker/json-schema';

export interface Violation {
  /** The location of the invalid value, as a JSON pointer in a URI fragment, such as `#/items/2`. */
  readonly location: string;
  readonly reason: string;
  /** The keyword that is violated, such as `type` or `maxLength`. */
  readonly keyword: string;
}

/** An error of these keywords only announces the errors of a subschema, which follow it. */
const ANNOUNCING =
  /^(\$ref|\$recursiveRef|allOf|if|propertyNames|dependentSchemas|(pattern|additional|unevaluated)?properties|(prefix|additional|unevaluated)?items)$/i;

/** Lists the violations. The library lists errors in preorder, each subschema's after the keyword that applies it. */
export function violationsOf(errors: readonly OutputUnit[]): Violation[] {
  const violations: Violation[] = [];
  for (let at = 0; at < errors.length; at++) {
    const error = errors[at] as OutputUnit;
    const { keyword, instanceLocation: location } = error;
    if (keyword === 'anyOf' || keyword === 'oneOf') {
      const branches = branchesOf(error, errors.slice(at + 1));
      at += branches.flat().length;
      violations.push(...ofBranches(error, branches));
    } else if (keyword === 'false') {
      const isItem = /items$/i.test(errors[at - 1]?.keyword ?? '');
      violations.push({
        location,
        keyword,
        reason: `The schema does not allow this ${isItem ? 'item' : 'property'}.`,
      });
    } else if (!ANNOUNCING.test(keyword) && !error.error.endsWith('dependant schema.'))
      violations.push({ location, keyword, reason: error.error });
  }
  return violations;
}

/** Groups the errors that belong to an `anyOf` or `oneOf` by its branches. */
function branchesOf(
  { keywordLocation, instanceLocation }: OutputUnit,
  later: readonly OutputUnit[],
): OutputUnit[][] {
  const branches = new Map<string, OutputUnit[]>();
  let index = '';
  for (const error of later) {
    if (!`${error.instanceLocation}/`.startsWith(`${instanceLocation}/`)) break;
    // The error of a schema that is `false` has no keyword location.
    if (error.keyword !== 'false') {
      if (!error.keywordLocation.startsWith(`${keywordLocation}/`)) break;
      index = error.keywordLocation.slice(keywordLocation.length + 1).split('/')[0] as string;
    }
    branches.set(index, [...(branches.get(index) ?? []), error]);
  }
  return [...branches.values()];
}

/** Returns the violations of the branch that the value is meant for: one of its type, and with its discriminator. */
function ofBranches(error: OutputUnit, branches: readonly OutputUnit[][]): Violation[] {
  const { keyword, instanceLocation: location } = error;
  const all = branches.map(violationsOf).filter((each) => each.length > 0);
  if (all.length === 0 || /\((?!0 )\d+ matches/.test(error.error))
    return [{ location, keyword, reason: error.error }];
  const distance = (violations: readonly Violation[]): number => {
    if (violations.some((each) => each.keyword === 'type' && each.location === location)) return 2;
    return violations.some((each) => each.keyword === 'const' || each.keyword === 'enum') ? 1 : 0;
  };
  const least = Math.min(...all.map(distance));
  const nearest = all.filter((each) => distance(each) === least);
  if (nearest.length === 1) return nearest[0] as Violation[];
  const firsts = nearest.map((each) => each[0] as Violation);
  const reasons = firsts.map((each) =>
    each.location === location ? each.reason : `${each.location}: ${each.reason}`,
  );
  return [
    {
      location,
      // The value has the right shape if any branch objects only to something else.
      keyword: (firsts.find((each) => !isOfShape(each)) ?? (firsts[0] as Violation)).keyword,
      reason: `No alternative matches. ${[...new Set(reasons)].join(' Or: ')}`,
    },
  ];
}

/** True for a violation that a TypeScript type can express, unlike a length or a pattern. */
export const isOfShape = ({ keyword }: Violation): boolean =>
  ['type', 'required', 'enum', 'const'].includes(keyword);
