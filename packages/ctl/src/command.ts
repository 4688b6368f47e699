/** The types with which the files in `commands/` declare their commands. `command-table.ts` lists those files. */

import type { Options } from 'yargs'
import type { Arguments } from './arguments.ts'
import type { Context } from './context.ts'

/** The options and operands that a command accepts, and the function that runs it. */
export interface Command {
  readonly options?: Readonly<Record<string, Options>>
  /** The operands after the options, as shown in the help. @default none */
  readonly operands?: { readonly usage: string; readonly min: number; readonly max: number }
  /** Whether `--dc` may name several datacenters. The results are kept in memory until they are printed. */
  readonly inSeveralDatacenters?: boolean
  /** Whether the command reads `--owner` itself. Otherwise its requests act as that owner. */
  readonly readsOwner?: boolean
  /** Runs the command. `reportFailure` prints the error if it throws. */
  run(args: Arguments, context: Context): Promise<void>
}

/** A command as the help lists it. A large command has `load` instead, so that its file is only read when it runs. */
export type CommandEntry = (Command | { load(): Promise<Command> }) & {
  /** The words of the command, such as `pin add`. */
  readonly name: string
  readonly describe: string
  readonly hidden?: boolean
}

/** The command or group of commands that a command line names. `rest` has the words that follow its name. */
export type FoundCommand = { readonly name: string; readonly describe: string; readonly rest: readonly string[] } & (
  | { readonly type: 'command'; readonly command: Command }
  | { readonly type: 'group' }
)
