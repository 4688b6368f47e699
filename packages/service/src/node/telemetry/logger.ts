/**
 * The log of a peer, written by pino to stderr: readable lines, or JSON with `QUORATE_LOG_FORMAT=json`. The daemon creates it once, and passes
 * a child logger to each component as `Logger` of `@quorate/base`.
 *
 * Callers must not log secrets. As an additional protection, fields with the names of secrets are redacted.
 */

import type { Logger } from '@quorate/base'
import { escapeBidi } from '@quorate/base/escape-bidi'
import { type LogQuery, logLevels } from '@quorate/client/api'
import { type DestinationStream, pino } from 'pino'
import { type LogLevels, parseLogLevels } from './levels.ts'
import { formatLine } from './line-format.ts'

export interface LoggingInit {
  /** As `--loglevel`: `info,raft:debug`. @default 'info' */
  readonly levels?: string | undefined
  /** `text`: readable lines. `json`: one JSON object per line. @default 'text' */
  readonly format?: 'text' | 'json' | undefined
  /** Called once for each line. @default stderr */
  readonly write?: ((line: string) => void) | undefined
  /** Called for each record of pino: a line of JSON. */
  readonly onRecord?: ((record: string) => void) | undefined
  /** While this is true, `onRecord` also gets the records of a level that is too low to be written. */
  readonly isFollowed?: ((level: LogQuery['level']) => boolean) | undefined
}

export interface Logging {
  /** Creates the logger of a component, with the level configured for it. */
  logger(component: string): Logger
}

const secretNames = [
  'secret',
  'privateKey',
  'private_key',
  'password',
  'authorization',
  'basicAuthCredentials',
  'basic_auth_credentials'
]

/** @throws {RangeError} when the levels cannot be read */
export function createLogging(init: LoggingInit = {}): Logging {
  const levels: LogLevels = parseLogLevels(init.levels ?? '')
  const write = init.write ?? writeToStderr()
  const destination: DestinationStream = {
    write: (record) => {
      write(escapeBidi(init.format === 'json' ? record : formatLine(record)))
      init.onRecord?.(record)
    }
  }
  const options = {
    // The child loggers filter by level, so the root must accept all levels.
    level: 'debug',
    base: null,
    // Pino itself does this only for `err`. Without it, the message of an error is lost.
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

/** The format that the environment sets. */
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
