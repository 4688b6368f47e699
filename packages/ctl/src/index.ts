/**
 * `quorate-ctl`, the command-line tool for a Quorate cluster. It is exported as a function that takes the command-line
 * arguments and returns an exit code.
 *
 * @packageDocumentation
 */

export { BrokenPipeError, CtlError, type ExitCode, exitCodes, type Io } from './io.ts'
export { main } from './main.ts'
