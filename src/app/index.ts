/**
 * Declares the topics, queues, tables, views and sinks of an application as one typed value.
 * @packageDocumentation
 */

export type * from '../core/client/declared.ts';
export { type App, defineApp } from './app.ts';
export { AppError } from './errors.ts';
export type * from './model.ts';
export type * from './options.ts';
export { type Schema, type SchemaIssue, type SchemaResult, typed } from './schema.ts';
export type * from './types.ts';
