/** This file is built by itself, because V8's code cache does not let the programs contain `import()`. */

/** Imports an ES module or a CommonJS module by its URL. */
export const importModule = (url: string): Promise<unknown> => import(url);
