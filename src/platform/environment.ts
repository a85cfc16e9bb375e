/** For variables that belong to another product's conventions, such as libpq's, which apply in programs as on the command line. */
export const environment = (): NodeJS.ProcessEnv => process.env;
