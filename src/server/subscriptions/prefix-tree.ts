/** A radix tree. Finding all stored prefixes of a key takes one pass over the key, however many there are. */

interface Node<Value> {
  /** The node stands for the first `length` characters of this text. */
  readonly text: string;
  readonly length: number;
  value: Value | undefined;
  /** The children by their first character after `length`. A node without a value has at least two. */
  children: Map<number, Node<Value>> | undefined;
}

const nodeOf = <Value>(text: string, length: number): Node<Value> => ({
  text,
  length,
  value: undefined,
  children: undefined,
});

export class PrefixTree<Value> {
  readonly #root = nodeOf<Value>('', 0);

  /** Replaces the value of a prefix. Undefined stands for no value. */
  update(prefix: string, change: (value: Value | undefined) => Value | undefined): void {
    updateBelow(this.#root, prefix, change);
  }

  /** Visits the values of all prefixes of a key. */
  match(key: string, visit: (value: Value) => void): void {
    for (let node = this.#root; ; ) {
      if (node.value !== undefined) visit(node.value);
      const child = node.length < key.length && node.children?.get(key.charCodeAt(node.length));
      if (!child || commonLength(child, key, node.length) < child.length) return;
      node = child;
    }
  }
}

function updateBelow<Value>(
  node: Node<Value>,
  prefix: string,
  change: (value: Value | undefined) => Value | undefined,
): void {
  if (node.length === prefix.length) {
    node.value = change(node.value);
    return;
  }
  const children = node.children ?? new Map<number, Node<Value>>();
  const code = prefix.charCodeAt(node.length);
  let child = children.get(code) ?? nodeOf<Value>(prefix, prefix.length);
  const length = commonLength(child, prefix, node.length);
  if (length < child.length)
    child = { ...nodeOf<Value>(prefix, length), children: new Map([[child.text.charCodeAt(length), child]]) };
  updateBelow(child, prefix, change);
  const isNeeded = child.value !== undefined || (child.children?.size ?? 0) > 1;
  const [kept] = isNeeded ? [child] : (child.children?.values() ?? []);
  if (kept) children.set(code, kept);
  else children.delete(code);
  node.children = children.size > 0 ? children : undefined;
}

/** Returns the length of the common prefix of a node and a key, whose first `from` characters are equal. */
function commonLength({ text, length }: Node<unknown>, key: string, from: number): number {
  const end = Math.min(length, key.length);
  let index = from;
  while (index < end && text.charCodeAt(index) === key.charCodeAt(index)) index++;
  return index;
}
