/** Declares metrics. docs/reference/metrics.md is generated from the declarations. */

import type { Metric } from '../ports.ts';

type Declare = (name: string, details: Omit<Metric, 'name' | 'type'>) => Metric;

export const counter: Declare = (name, details) => ({ name, type: 'counter', ...details });
export const gauge: Declare = (name, details) => ({ name, type: 'gauge', ...details });
export const histogram: Declare = (name, details) => ({ name, type: 'histogram', ...details });
