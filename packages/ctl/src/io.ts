/**
 * The streams, environment and signals that commands use, and the errors and exit codes of `quorate-ctl`. `process-io.ts` implements `Io` for
 * the process. Tests implement it in memory.
 */

export interface Io {
  /** Writes results, and errors from a peer, to standard output. Rejects with {@link BrokenPipeError} if the reader has closed it. */
  writeOut(text: string): Promise<void>
  /** Writes everything else to standard error. */
  writeErr(text: string): Promise<void>
  /** Where a progress bar draws; used only if `stderrIsTty`. */
  readonly stderr: NodeJS.WritableStream
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdoutIsTty: boolean
  readonly stderrIsTty: boolean
  /** The current size of the terminal in characters. */
  readonly columns: number
  /** @default 40 */
  readonly rows?: number
  /** Shows a question, and returns the line that the user types. Missing if standard input is not a terminal. */
  readonly ask?: ((question: string) => Promise<string>) | undefined
  /** Aborted when the user cancels. */
  readonly signal: AbortSignal
}

/** The exit codes of `ipfs-cluster-ctl`, and two for backups. */
export const exitCodes = {
  ok: 0,
  /** No answer, bad arguments, a local failure. */
  failed: 1,
  /** The peer answered with an error. */
  refused: 2,
  unknownCommand: 3,
  /** A backup or a restore lacks some pins or their content. */
  incomplete: 4,
  /** A file of a backup is damaged. */
  damaged: 5,
  /** `--wait-timeout` ran out. */
  timedOut: 62,
  cancelled: 125
} as const

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes]

/** Ends the command with the message `error <doing>: <message>` on standard error. */
export class CtlError extends Error {
  static override readonly name = 'CtlError'
  override readonly name = 'CtlError'
  /** May be empty. */
  readonly doing: string
  readonly exitCode: ExitCode

  constructor(message: string, options: ErrorOptions & { readonly doing?: string; readonly exitCode?: ExitCode } = {}) {
    super(message, options)
    this.doing = options.doing ?? ''
    this.exitCode = options.exitCode ?? exitCodes.failed
  }
}

/** Ends the command with an exit code. The command has printed everything already. */
export class QuietExit extends Error {
  static override readonly name = 'QuietExit'
  override readonly name = 'QuietExit'
  readonly exitCode: ExitCode

  constructor(exitCode: ExitCode) {
    super(`exit code ${exitCode}`)
    this.exitCode = exitCode
  }
}

/** The reader of standard output has closed it, as in `quorate-ctl … | head`. The command ends without an error. */
export class BrokenPipeError extends Error {
  static override readonly name = 'BrokenPipeError'
  override readonly name = 'BrokenPipeError'
}

/** The message of a caught value, which need not be an `Error`. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
