/**
 * Sets up the logging of a peer. Pino writes to stderr, either as readable lines or, with `QUORATE_LOG_FORMAT=json`, as
 * JSON. The daemon does this once, and passes each component a child logger that implements `Logger` of
 * `@quorate/base`.
 *
 * Code must not log secrets. As an additional protection, fields whose names suggest a secret are redacted.
 */

import type { Logger } from '@quorate/base'
import { escapeOutput } from '@quorate/base/printable'
import { type LogQuery, logLevels } from '@quorate/client/api'
import { type DestinationStream, pino } from 'pino'
import { type LogLevels, parseLogLevels } from './levels.ts'
import { formatLine } from './line-format.ts'

export interface LoggingInit {
  /**
   * The log levels in the format of `--loglevel`, such as `info,raft:debug`.
   *
   * @default 'info'
   */
  readonly levels?: string | undefined
  /**
   * `text` writes readable lines, and `json` writes one JSON object per line.
   *
   * @default 'text'
   */
  readonly format?: 'text' | 'json' | undefined
  /**
   * Writes one line of the log.
   *
   * @default writes to stderr
   */
  readonly write?: ((line: string) => void) | undefined
  /** Whether each line begins with its syslog priority, such as `<4>`, which systemd's journal removes. */
  readonly hasPriorities?: boolean
  /** Called with each pino record, which is a line of JSON. */
  readonly onRecord?: ((record: string) => void) | undefined
  /**
   * While this returns true for a level, `onRecord` gets the records of that level even if they are below the
   * configured level and are not written.
   */
  readonly isFollowed?: ((level: LogQuery['level']) => boolean) | undefined
}

export interface Logging {
  /** Creates the logger of a component, with the level configured for it. */
  logger(component: string): Logger
}

/** By pino's number of each level. */
const PRIORITIES: Readonly<Record<number, string>> = { 20: '<7>', 30: '<6>', 40: '<4>', 50: '<3>', 60: '<2>' }

const secretNames = [
  'secret',
  'privateKey',
  'private_key',
  'password',
  'authorization',
  'basicAuthCredentials',
  'basic_auth_credentials'
]

/**
 * Creates the logging of a process.
 *
 * @throws {RangeError} if `init.levels` is invalid
 */
export function createLogging(init: LoggingInit = {}): Logging {
  const levels: LogLevels = parseLogLevels(init.levels ?? '')
  const write = init.write ?? writeToStderr()
  const destination: DestinationStream = {
    write: (record) => {
      const priority = init.hasPriorities ? PRIORITIES[(JSON.parse(record) as { level: number }).level] : undefined
      write((priority ?? '') + escapeOutput(init.format === 'json' ? record : formatLine(record)))
      init.onRecord?.(record)
    }
  }
  const options = {
    // The child loggers filter by level, so the root must accept all levels.
    level: 'debug',
    base: null,
    // By default, pino serializes errors only in the field `err`. Without this setting, an error in the field `error`
    // would lose its message.
    serializers: { error: pino.stdSerializers.err },
    redact: { paths: secretNames.flatMap((name) => [name, `*.${name}`]), censor: '[hidden]' }
  }
  const root = pino(options, destination)
  const unwritten = pino(options, { write: (record) => init.onRecord?.(record) })
  return {
    logger(component) {
      const child = root.child({ component }, { level: levels.components.get(component) ?? levels.base })
      for (const level of logLevels.filter((level) => !child.isLevelEnabled(level))) {
        child[level] = (fields: unknown, message?: string) => {
          if (init.isFollowed?.(level) === true) unwritten.child({ component })[level](fields, message)
        }
      }
      return child
    }
  }
}

/** Returns the log format that `QUORATE_LOG_FORMAT` selects. */
export function logFormat(env: Readonly<Record<string, string | undefined>>): 'text' | 'json' {
  return env.QUORATE_LOG_FORMAT === 'json' ? 'json' : 'text'
}

let guarded = false

function writeToStderr(): (line: string) => void {
  if (!guarded) {
    guarded = true
    // If the reader of the log exits (EPIPE), the peer must keep running.
    process.stderr.on('error', () => {})
  }
  return (line) => {
    process.stderr.write(line)
  }
}
