/** What the files in `commands/` need to declare their commands. `command-table.ts` lists those files. */

import type { Options } from 'yargs'
import type { Arguments } from './arguments.ts'
import type { Context } from './context.ts'

/** The options and operands that a command accepts, and the function that runs it. */
export interface Command {
  /**
   * Typical command lines for the help, without the name of the program, such as `pin rm $CID`. A test checks that
   * every command in the help has one, and that each one parses.
   */
  readonly examples?: readonly string[]
  readonly options?: Readonly<Record<string, Options>>
  /**
   * The operands that the command accepts: their usage text for the help, and their minimum and maximum number.
   *
   * @default none
   */
  readonly operands?: { readonly usage: string; readonly min: number; readonly max: number }
  /**
   * Whether `--dc` may name several datacenters for this command. Each datacenter's output is then buffered in memory
   * before it is printed.
   */
  readonly inSeveralDatacenters?: boolean
  /** True if the command interprets `--owner` itself. Otherwise, `--owner` makes all its requests act as that owner. */
  readonly readsOwner?: boolean
  /** Runs the command. If it throws, `reportFailure` prints the error. */
  run(args: Arguments, context: Context): Promise<void>
}

/**
 * A command together with its name and description for the help. A large command provides `load` instead of its
 * implementation, so that its file is imported only when the command runs.
 */
export type CommandEntry = (Command | { load(): Promise<Command> }) & {
  /** The full name of the command, such as `pin add`. */
  readonly name: string
  readonly describe: string
  readonly hidden?: boolean
}

/** Declares a command whose implementation is the export `command` of a file that is imported only when needed. */
export function lazy(name: string, describe: string, file: () => Promise<{ readonly command: Command }>): CommandEntry {
  return { name, describe, load: async () => (await file()).command }
}

/** The command or group of commands that a command line names. `rest` contains the words that follow the name. */
export type FoundCommand = { readonly name: string; readonly describe: string; readonly rest: readonly string[] } & (
  | { readonly type: 'command'; readonly command: Command }
  | { readonly type: 'group' }
)
