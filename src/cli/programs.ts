/**
 * The commands and the node are one bundle, because separate ones would repeat 4 MB of code. A process evaluates
 * only the program that it runs, and each program has its own code cache.
 */

export const commands = (): Promise<typeof import('./odradek.ts')> => import('./odradek.ts');
export const node = (): Promise<typeof import('./node.ts')> => import('./node.ts');
