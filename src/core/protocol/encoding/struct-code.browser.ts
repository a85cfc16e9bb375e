/** Browser bundles generate no code, because a Content Security Policy may forbid it. */

export const unrolled = <Code>(loops: Code): Code => loops;
