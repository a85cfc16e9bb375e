import { registerTwin } from '../core/platform/process/twin-classes.ts';

/** A value cannot be converted exactly. The message names the field, the value and the type. */
export class ValueError extends TypeError {
  override readonly name = 'ValueError';
  /** The path of the field, such as `items[2].price`. Empty for the top-level value. */
  readonly path: string;
  readonly reason: string;

  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(path === '' ? reason : `${path}: ${reason}`, options);
    this.path = path;
    this.reason = reason;
  }
}
registerTwin('ValueError', ValueError);
