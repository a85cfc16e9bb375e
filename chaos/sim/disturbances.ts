/**
 * Applies temporary overrides to a settings object. Overrides may overlap and end in any order, and the
 * newest active one wins.
 */
export class Disturbances<T extends object> {
  readonly #settings: T;
  readonly #on = new Set<Partial<T>>();
  #before: T | undefined;

  constructor(settings: T) {
    this.#settings = settings;
  }

  /** Applies an override and returns a function that removes it. */
  begin(change: Partial<T>): () => void {
    this.#before ??= { ...this.#settings };
    const own = { ...change };
    this.#on.add(own);
    this.#apply();
    return () => {
      if (!this.#on.delete(own)) return;
      this.#apply();
      if (this.#on.size === 0) this.#before = undefined;
    };
  }

  #apply(): void {
    Object.assign(this.#settings, this.#before, ...this.#on);
  }
}
