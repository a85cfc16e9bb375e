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
    // Callers choose the prefixes, and can nest more of them than a recursion has stack for.
    let node = this.#root;
    let parent: Node<Value> | undefined;
    let grandparent: Node<Value> | undefined;
    while (node.length < prefix.length) {
      grandparent = parent;
      parent = node;
      node = childToward(node, prefix);
    }
    node.value = change(node.value);
    if (parent) prune(parent, node);
    if (parent && grandparent) prune(grandparent, parent);
  }

  /** Visits the values of all prefixes of a key, from the shortest to the longest. */
  match(key: string, visit: (value: Value) => void): void {
    for (let node: Node<Value> | undefined = this.#root; node; node = matchingChild(node, key))
      if (node.value !== undefined) visit(node.value);
  }

  hasPrefixOf(key: string): boolean {
    let node: Node<Value> | undefined = this.#root;
    while (node && node.value === undefined) node = matchingChild(node, key);
    return node !== undefined;
  }
}

function matchingChild<Value>(node: Node<Value>, key: string): Node<Value> | undefined {
  const child = node.length < key.length ? node.children?.get(key.charCodeAt(node.length)) : undefined;
  return child && commonLength(child, key, node.length) === child.length ? child : undefined;
}

/** Returns the next node on the path to `prefix`. It adds the node, or splits an edge, if necessary. */
function childToward<Value>(node: Node<Value>, prefix: string): Node<Value> {
  const code = prefix.charCodeAt(node.length);
  let child = node.children?.get(code) ?? nodeOf<Value>(prefix, prefix.length);
  const length = commonLength(child, prefix, node.length);
  if (length < child.length)
    child = { ...nodeOf<Value>(prefix, length), children: new Map([[child.text.charCodeAt(length), child]]) };
  node.children ??= new Map();
  node.children.set(code, child);
  return child;
}

/** Removes a node that has neither a value nor two children. An only child takes its place. */
function prune<Value>(parent: Node<Value>, node: Node<Value>): void {
  if (node.value !== undefined || (node.children?.size ?? 0) > 1) return;
  const code = node.text.charCodeAt(parent.length);
  const [only] = node.children?.values() ?? [];
  if (only) parent.children?.set(code, only);
  else parent.children?.delete(code);
  if (parent.children?.size === 0) parent.children = undefined;
}

/** Returns the length of the common prefix of a node and a key, whose first `from` characters are equal. */
function commonLength({ text, length }: Node<unknown>, key: string, from: number): number {
  const end = Math.min(length, key.length);
  let index = from;
  while (index < end && text.charCodeAt(index) === key.charCodeAt(index)) index++;
  return index;
}
