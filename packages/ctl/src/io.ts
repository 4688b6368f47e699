/**
 * The streams, environment and signals that commands use, and the errors and exit codes of `quorate-ctl`.
 * `process-io.ts` implements `Io` for the process. Tests implement it in memory.
 */

export interface Io {
  /**
   * Writes to standard output, which receives results and the errors that a peer returns. Rejects with
   * {@link BrokenPipeError} if the reader has closed the stream.
   */
  writeOut(text: string): Promise<void>
  /**
   * Like `writeOut`, for the content of a file. The caller may reuse the buffer once the promise has resolved. Without
   * this function, `cat` fails.
   */
  readonly writeBytes?: ((bytes: Uint8Array) => Promise<void>) | undefined
  /** Writes to standard error, which receives warnings, progress and local errors. */
  writeErr(text: string): Promise<void>
  /** The stream on which a progress bar is drawn. Used only if `stderrIsTty` is true. */
  readonly stderr: NodeJS.WritableStream
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdoutIsTty: boolean
  readonly stderrIsTty: boolean
  /** The current width of the terminal, in characters. */
  readonly columns: number
  /** The current height of the terminal, in lines. @default 40 */
  readonly rows?: number
  /** Shows a question, and returns the line that the user types. Undefined if standard input is not a terminal. */
  readonly ask?: ((question: string) => Promise<string>) | undefined
  /**
   * Calls `quit` when the user presses `q`, until the result is disposed of. Absent if there is no terminal.
   *
   * @param restore - written to standard output when the result is disposed of, or when the process ends before that
   */
  onQuitKey?(quit: () => void, restore: string): Promise<Disposable>
  /** Aborted when the user cancels the command. */
  readonly signal: AbortSignal
}

/** The same exit codes as in `ipfs-cluster-ctl`, plus `incomplete` and `damaged`. */
export const exitCodes = {
  ok: 0,
  /** The peer did not respond, the arguments are invalid, or a local operation failed. */
  failed: 1,
  /** The peer answered with an error. */
  refused: 2,
  unknownCommand: 3,
  /** The command has done and printed what it could, but a part is missing, such as a peer, a pin or a file. */
  incomplete: 4,
  /** A file of a backup is damaged. */
  damaged: 5,
  /** The time given in `--wait-timeout` has elapsed. */
  timedOut: 62,
  cancelled: 125
} as const

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes]

/** An error that stops the command and is printed to standard error as `error <doing>: <message>`. */
export class CtlError extends Error {
  static override readonly name = 'CtlError'
  override readonly name = 'CtlError'
  /** The activity that failed, such as `pinning`. May be empty. */
  readonly doing: string
  readonly exitCode: ExitCode

  constructor(message: string, options: ErrorOptions & { readonly doing?: string; readonly exitCode?: ExitCode } = {}) {
    super(message, options)
    this.doing = options.doing ?? ''
    this.exitCode = options.exitCode ?? exitCodes.failed
  }
}

/**
 * Stops the command with an exit code and no message. Thrown by commands that have already printed their own output.
 */
export class QuietExit extends Error {
  static override readonly name = 'QuietExit'
  override readonly name = 'QuietExit'
  readonly exitCode: ExitCode

  constructor(exitCode: ExitCode) {
    super(`exit code ${exitCode}`)
    this.exitCode = exitCode
  }
}

/**
 * Thrown when the reader of standard output has closed it, as in `quorate-ctl … | head`. The command then exits
 * successfully.
 */
export class BrokenPipeError extends Error {
  static override readonly name = 'BrokenPipeError'
  override readonly name = 'BrokenPipeError'
}

/** Returns the message of a caught value, which need not be an `Error`. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Whether the reply to a question of `Io.ask` is a confirmation. */
export const isYes = (answer: string): boolean => /^y(?:es)?$/i.test(answer.trim())
