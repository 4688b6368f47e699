/** The shapes that all packages use for cancelling, logging and starting. */

export interface AbortOptions {
  readonly signal?: AbortSignal
}

/** The logger that each part of a peer gets. It adds the name of the part to each line. */
export interface Logger {
  debug(fields: object, message: string): void
  debug(message: string): void
  info(fields: object, message: string): void
  info(message: string): void
  warn(fields: object, message: string): void
  warn(message: string): void
  error(fields: object, message: string): void
  error(message: string): void
}

/** A logger of plain lines. Its methods must not throw. */
export interface TextLogger {
  debug(message: string): void
  info(message: string): void
  warn(message: string): void
  error(message: string): void
}

/** Started and stopped once. */
export interface Startable {
  start(options?: AbortOptions): Promise<void>
  stop(): Promise<void>
}
