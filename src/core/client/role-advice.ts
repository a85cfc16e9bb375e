/** A node names only the first permission that is missing. A queue or a service needs many, which a role grants. */

/** Returns the principal of a node's denial, as a word for the shell, if the denial has a command. */
export const principalIn = ({ message }: Error): string | undefined =>
  /; to allow it, run: odradek acls allow (.+) \w+ --(?:topic|group) /.exec(message)?.[1];

/** Replaces the command of a denial with one that grants a role. */
export function withGrantCommand(denial: Error, purpose: string, role: string): string {
  const principal = principalIn(denial);
  return principal === undefined
    ? denial.message
    : `${denial.message.split('; to allow it')[0]}; ${purpose}, run: odradek acls grant ${principal} ${role}`;
}
