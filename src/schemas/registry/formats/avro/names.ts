/** Full names of Avro types: the namespace, a dot, and the short name (Avro 1.12, "Names"). */
import { spendOnName } from '../work-budget.ts';

export function qualified(name: string, namespace: string): string {
  // A name that contains a dot is already fully qualified.
  return name.includes('.') || namespace === ''
    ? name.replace(/^\./, '')
    : spendOnName(`${namespace}.${name}`);
}

export const namespaceOf = (name: string): string => name.slice(0, Math.max(0, name.lastIndexOf('.')));

export const shortName = (name: string): string => name.slice(name.lastIndexOf('.') + 1);
