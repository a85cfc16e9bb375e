import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BOX, layoutOf, type Point } from '../../src/console/applications/layout.ts';

/** The inputs of each node, as indexes. They include cycles, repetitions and unknown nodes. */
const graphs = fc.array(fc.array(fc.nat(25), { maxLength: 3 }), { maxLength: 25, size: 'max' });
const nodesOf = (graph: number[][]) =>
  graph.map((inputs, at) => ({ id: `${at}`, inputs: inputs.map(String) }));

const touches = (box: Point, a: Point, b: Point) =>
  a.x < box.x + BOX.width &&
  b.x > box.x &&
  Math.min(a.y, b.y) <= box.y + BOX.height &&
  Math.max(a.y, b.y) >= box.y;

test('every node has a box of its own within the drawing, and no edge passes behind one', async () => {
  await fc.assert(
    fc.property(graphs, (graph) => {
      const { boxes, edges, width, height } = layoutOf(nodesOf(graph));
      expect(boxes.map(({ node }) => Number(node.id)).sort((a, b) => a - b)).toEqual([...graph.keys()]);
      for (const box of boxes) {
        const corner = { x: box.x + BOX.width, y: box.y + BOX.height };
        expect(boxes.filter((other) => touches(other, box, corner))).toHaveLength(1);
        expect(box.y >= 0 && corner.x <= width && corner.y <= height).toBe(true);
        expect(
          edges.filter(({ points }) => points.slice(1).some((to, at) => touches(box, points[at], to))),
        ).toEqual([]);
      }
    }),
  );
});

test('without cycles, each input has one edge, which leads rightwards from box to box', async () => {
  await fc.assert(
    fc.property(graphs, (graph) => {
      const nodes = nodesOf(graph.map((inputs, at) => inputs.filter((input) => input < at))).reverse();
      const { boxes, edges } = layoutOf(nodes);
      const expected = new Set(nodes.flatMap(({ id, inputs }) => inputs.map((input) => `${input}>${id}`)));
      expect(edges.map(({ from, to }) => `${from}>${to}`).sort()).toEqual([...expected].sort());
      const sides = Object.fromEntries(
        boxes.map(({ node, x, y }) => [node.id, { x, y: y + BOX.height / 2 }]),
      );
      for (const { from, to, points } of edges) {
        expect([points[0], points.at(-1)]).toEqual([
          { ...sides[from], x: sides[from].x + BOX.width },
          sides[to],
        ]);
        expect(points[0].x).toBeLessThan(sides[to].x);
      }
    }),
  );
});

test('the longest chain that the page draws is one row', () => {
  const chain = nodesOf(Array.from({ length: 1_000 }, (_, at) => [at + 1]));
  expect(layoutOf(chain).height).toBe(BOX.height);
});
