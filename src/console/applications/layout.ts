/**
 * Places a directed graph from left to right, in pixels. Pure.
 *
 * Each row holds one path of a depth-first search. An edge that skips columns runs along its own path's row, and
 * changes rows only between two columns, so it never passes behind a box.
 */

export interface GraphNode {
  readonly id: string;
  /** An id that is unknown, or that would close a cycle, gets no edge. */
  readonly inputs: readonly string[];
}

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Edge {
  readonly from: string;
  readonly to: string;
  readonly points: readonly [Point, ...Point[]];
}

export interface Layout<Node> {
  /** The top left corners, row by row. */
  readonly boxes: readonly (Point & { readonly node: Node })[];
  readonly edges: readonly Edge[];
  readonly width: number;
  readonly height: number;
}

export const BOX = { width: 176, height: 76 };
const GAP = { x: 52, y: 16 };

interface Vertex<Node> {
  readonly node: Node;
  readonly column: number;
  readonly outputs: Vertex<Node>[];
}

export function layoutOf<Node extends GraphNode>(nodes: readonly Node[]): Layout<Node> {
  const boxes: (Point & { node: Node })[] = [];
  const edges: Edge[] = [];
  const middles = new Map<Vertex<Node>, number>();
  let bottom = -GAP.y;
  /** Returns the middle of a new row. */
  const addRow = (height: number): number => {
    bottom += GAP.y + height;
    return bottom - height / 2;
  };
  const leftOf = ({ column }: Vertex<Node>) => column * (BOX.width + GAP.x);

  function place(from: Vertex<Node>, y: number): void {
    middles.set(from, y);
    boxes.push({ node: from.node, x: leftOf(from), y: y - BOX.height / 2 });
    const x = leftOf(from) + BOX.width;
    let freeRow: number | undefined = y;
    for (const to of from.outputs.toSorted((a, b) => a.column - b.column)) {
      const placed = middles.get(to);
      const isLong = to.column > from.column + 1;
      let row = placed;
      if (row === undefined || isLong) {
        row = freeRow ?? addRow(placed === undefined ? BOX.height : 0);
        freeRow = undefined;
      }
      const lane = isLong
        ? [
            { x: x + GAP.x, y: row },
            { x: leftOf(to) - GAP.x, y: row },
          ]
        : [];
      edges.push({
        from: from.node.id,
        to: to.node.id,
        points: [{ x, y }, ...lane, { x: leftOf(to), y: placed ?? row }],
      });
      if (placed === undefined) place(to, row);
    }
  }

  for (const vertex of verticesOf(nodes)) if (vertex.column === 0) place(vertex, addRow(BOX.height));
  return {
    boxes,
    edges,
    width: Math.max(0, ...boxes.map(({ x }) => x + BOX.width)),
    height: Math.max(0, bottom),
  };
}

/** Puts each node one column after its last input. */
function verticesOf<Node extends GraphNode>(nodes: readonly Node[]): Vertex<Node>[] {
  const unvisited = new Map(nodes.map((node) => [node.id, node]));
  const vertices = new Map<string, Vertex<Node>>();
  function visit(id: string): Vertex<Node> | undefined {
    const node = unvisited.get(id);
    if (!node) return vertices.get(id);
    unvisited.delete(id);
    const inputs = [...new Set(node.inputs)].flatMap((input) => visit(input) ?? []);
    const vertex = { node, column: Math.max(0, ...inputs.map(({ column }) => column + 1)), outputs: [] };
    for (const { outputs } of inputs) outputs.push(vertex);
    vertices.set(id, vertex);
    return vertex;
  }
  for (const { id } of nodes) visit(id);
  return [...vertices.values()];
}

/** Returns the SVG path of an edge: a curve that is horizontal at each point, and an arrowhead. */
export function pathOf({ points: [start, ...rest] }: Edge): string {
  const curves = rest.map(({ x, y }, at) => {
    const before = rest[at - 1] ?? start;
    const middle = (before.x + x) / 2;
    return `C${middle} ${before.y} ${middle} ${y} ${x} ${y}`;
  });
  return `M${start.x} ${start.y}${curves.join('')}m-6 -4l6 4l-6 4`;
}
