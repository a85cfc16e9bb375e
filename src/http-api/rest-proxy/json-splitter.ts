export { JsonSplitter } from '../../values/json-splitter.ts';
