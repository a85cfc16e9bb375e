/** The bounds of the settings of a standby, which the command line and the source's controller share. */

export const HOLD_SECONDS = { min: 5, max: 30 * 86_400 } as const;
export const DELETE_DELAY_SECONDS_MAX = 365 * 86_400;
