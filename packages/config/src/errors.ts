/**
 * Errors about the configuration folder, its files (`service.json`, `identity.json`, `peerstore`) and the environment
 * variables. Retrying does not help, so the command line prints the message and exits with code 1.
 */

import { errorMessage } from '@quorate/base'
import { printable } from '@quorate/base/printable'

/** One invalid or missing value in the configuration. */
export interface ConfigProblem {
  /** The key in the file, such as `cluster.dial_peer_timeout`, or the name of an environment variable. */
  readonly path: string
  /** The invalid value as JSON, with secrets removed. Undefined if the message should show no value. */
  readonly value: string | undefined
  /** The allowed values, or how to solve the problem. */
  readonly reason: string
}

/** The configuration cannot be used. Lists all problems, so that the operator can fix them at once. */
export class ConfigError extends Error {
  static override readonly name = 'ConfigError'
  override readonly name = 'ConfigError'
  readonly code = 'BAD_CONFIG'
  readonly problems: readonly ConfigProblem[]
  readonly warnings: readonly string[]
  /** The lines of the message. A line break within one of them comes from a path or a value. */
  readonly lines: readonly string[]

  /**
   * @param where - the file or URL from which the configuration was read
   * @param warnings - printed after the problems, because a misspelt key may be the cause of a problem
   */
  constructor(where: string, problems: readonly ConfigProblem[], warnings: readonly string[] = []) {
    const besides = warnings.length === 0 ? [] : ['and besides:', ...warnings.map((warning) => `  ${warning}`)]
    const lines = [`cannot use the configuration in ${where}:`, ...problems.map(line), ...besides]
    super(lines.map(printable).join('\n'))
    this.lines = lines
    this.problems = problems
    this.warnings = warnings
  }
}

function line({ path, value, reason }: ConfigProblem): string {
  return `  ${path}: ${value === undefined ? '' : `${value} is not allowed; `}${reason}`
}

/** Codes of {@link ConfigFolderError}. */
export type ConfigFolderErrorCode =
  | 'NO_CONFIG'
  | 'CONFIG_UNREADABLE'
  | 'FOLDER_UNUSABLE'
  | 'BAD_IDENTITY'
  | 'NO_IDENTITY'
  | 'LOCKED'
  | 'LOCK_FAILED'
  | 'FOREIGN_RAFT_DATA'

/** The configuration folder, or a file in it other than the contents of `service.json`, cannot be used. */
export class ConfigFolderError extends Error {
  static override readonly name = 'ConfigFolderError'
  override readonly name = 'ConfigFolderError'
  readonly code: ConfigFolderErrorCode

  constructor(code: ConfigFolderErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The daemon cannot start or continue. The message is for the operator, and the process exits with code 1. */
export class StartError extends Error {
  static override readonly name = 'StartError'
  override readonly name = 'StartError'
  readonly code = 'cannot-start'
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EEXIST: 'it is a file, not a folder',
  ENOTDIR: 'a part of this path is a file, not a folder',
  EISDIR: 'it is a folder, not a file',
  EACCES: 'this user has no permission for it',
  EPERM: 'this user has no permission for it',
  EROFS: 'its file system is read-only',
  ELOOP: 'its symbolic links form a loop',
  ENAMETOOLONG: 'its name is too long',
  ENOSPC: 'the disk is full'
}

/**
 * Explains a file system error in plain words. For the common error codes the text omits the path, because the caller
 * adds it.
 */
export const fileFault = (error: unknown): string =>
  REASONS[String((error as NodeJS.ErrnoException | undefined)?.code)] ?? errorMessage(error)

/** Runs a parser, and returns the message of the error that it throws. Returns undefined if it succeeds. */
export function faultOf(parse: () => unknown): string | undefined {
  try {
    parse()
    return undefined
  } catch (error) {
    return errorMessage(error)
  }
}
