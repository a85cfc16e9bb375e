/**
 * Imports a package with a native addon. No bundler can include one, so the name is a variable, and the comments
 * keep webpack and Vite from warning about that.
 */
export function importAddon<Exports>(name: string): Promise<Exports> {
  return import(/* webpackIgnore: true */ /* @vite-ignore */ name);
}
