/** Interfaces that all packages use for cancellation, logging, and starting and stopping components. */

export interface AbortOptions {
  readonly signal?: AbortSignal
}

/** The logger that each component of a peer receives. It adds the component's name to each line. */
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

/** A logger that takes only text, without structured fields. Its methods must not throw. */
export interface TextLogger {
  debug(message: string): void
  info(message: string): void
  warn(message: string): void
  error(message: string): void
}

/** A component that is started once and stopped once. It cannot be restarted. */
export interface Startable {
  start(options?: AbortOptions): Promise<void>
  stop(): Promise<void>
}
