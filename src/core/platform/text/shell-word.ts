/** Returns `text` as one word of a POSIX shell. It is quoted only if it needs to be. */
export const shellWord = (text: string): string =>
  /^[\w.,:/@+-][\w.,:/@+=-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
