interface Node<Value> {
  readonly prefix: string;
  readonly value: Value;
  /** The node with the longest proper prefix of this node's `prefix`, if there is any. */
  readonly parent: Node<Value> | undefined;
}

/** Finds the values of all prefixes of a name with one binary search, however long the name is. */
export class PrefixIndex<Value> {
  readonly #sorted: Node<Value>[] = [];

  constructor(byPrefix: ReadonlyMap<string, Value>) {
    for (const prefix of [...byPrefix.keys()].sort()) {
      const parent = longestPrefixOf(prefix, this.#sorted.at(-1));
      this.#sorted.push({ prefix, value: byPrefix.get(prefix) as Value, parent });
    }
  }

  covering(name: string): Value[] {
    let [low, high] = [0, this.#sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#sorted[middle] as Node<Value>).prefix <= name) low = middle + 1;
      else high = middle;
    }
    const values: Value[] = [];
    const before = low > 0 ? this.#sorted[low - 1] : undefined;
    for (let node = longestPrefixOf(name, before); node; node = node.parent) values.push(node.value);
    return values;
  }
}

/**
 * Finds the node with the longest prefix of `name`. `before` is the last node that sorts at or before `name`,
 * so every indexed prefix of `name` is `before` or one of its ancestors.
 */
function longestPrefixOf<Value>(name: string, before: Node<Value> | undefined): Node<Value> | undefined {
  if (!before) return undefined;
  const { prefix } = before;
  let shared = 0;
  while (shared < prefix.length && prefix.charCodeAt(shared) === name.charCodeAt(shared)) shared++;
  let node: Node<Value> | undefined = before;
  while (node && node.prefix.length > shared) node = node.parent;
  return node;
}
