/**
 * Code shared by the `backup` commands: the options for a target (a backup folder or bucket), opening the target, and
 * mapping its errors to exit codes.
 */

import { BackupError, KeyMissingError, KeyNeededError, openTarget, type Target, TargetError } from '@quorate/backup'
import { parseHumanDuration } from '@quorate/client'
import type { Options } from 'yargs'
import type { Arguments } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { StatusLine } from './status-line.ts'

export const targetOperand = { usage: '<folder|s3://bucket/prefix>', min: 1, max: 1 }

export const targetFlags: Record<string, Options> = {
  'password-file': {
    type: 'string',
    describe:
      'Encrypt or decrypt with the password in this file [environment, the password itself: QUORATE_BACKUP_PASSWORD]'
  },
  'identity-file': { type: 'string', describe: 'Encrypt or decrypt with this file of age-keygen' },
  's3-endpoint': {
    type: 'string',
    describe: "URL of an S3 service other than Amazon's [environment: AWS_ENDPOINT_URL]"
  },
  's3-region': { type: 'string', describe: 'Region of the bucket [environment: AWS_REGION]' },
  's3-addressing': { type: 'string', describe: 'Put the bucket into the path or into the host name: path or virtual' },
  's3-retry-for': { type: 'string', default: '1m', describe: 'For how long a failed request to S3 is repeated' }
}

export interface Session {
  readonly target: Target
  readonly status: StatusLine
  /** Messages about damaged copies of the encryption key file. They have already been printed as warnings. */
  readonly keyDamage: readonly string[]
  /** Tells the user that this command is waiting for another command to release its lock. */
  onWait(otherCommand: string): void
}

/**
 * Opens the target that the first operand names, runs `work`, and closes the target. The progress line is erased before
 * this returns.
 *
 * @param init.doing - describes the activity in error messages, for example `backing up`
 */
export async function withTarget<T>(
  args: Arguments,
  { io, signal }: Context,
  { doing, create = false }: { readonly doing: string; readonly create?: boolean },
  work: (session: Session) => Promise<T>
): Promise<T> {
  for (const name of ['password-file', 'identity-file', 's3-endpoint']) {
    // Reject empty values, which usually come from an unset variable in a script. Ignoring them would make an
    // unencrypted backup, or send the backup to Amazon.
    if (args.has(name) && args.text(name) === '') throw new CtlError(`option --${name} is empty`)
  }
  const retryForMs = args.parsed('s3-retry-for', parseHumanDuration)
  if (retryForMs < 0) throw new CtlError(`option --s3-retry-for must not be negative: ${args.text('s3-retry-for')}`)
  using status = new StatusLine(io)
  const keyDamage: string[] = []
  try {
    await using target = await openTarget(args.operands[0] ?? '', {
      create,
      unencrypted: args.flag('unencrypted'),
      signal,
      env: io.env,
      passwordFile: args.text('password-file'),
      identityFile: args.text('identity-file'),
      endpoint: args.text('s3-endpoint'),
      region: args.text('s3-region'),
      addressing: args.text('s3-addressing'),
      retryForMs,
      onRetry: (message) => status.say(`warning: ${message}`),
      onDamagedKey: (message) => {
        keyDamage.push(message)
        status.say(`warning: ${message}`)
      }
    })
    return await work({
      target,
      status,
      keyDamage,
      onWait: (otherCommand) => status.say(`waiting for ${otherCommand}`)
    })
  } catch (error) {
    if (!(error instanceof TargetError || error instanceof BackupError)) throw error
    const advice = error instanceof KeyNeededError ? NEW_KEY_ADVICE : error instanceof KeyMissingError ? KEY_ADVICE : ''
    const exitCode = error.code === 'damaged' ? exitCodes.damaged : exitCodes.failed
    throw new CtlError(printable(error.message) + advice, { doing, exitCode, cause: error })
  }
}

const KEY_ADVICE = '. Use --password-file, --identity-file or QUORATE_BACKUP_PASSWORD'
const NEW_KEY_ADVICE = `${KEY_ADVICE}. To let the provider of the bucket read the backups, add --unencrypted`

/** Parses the options `--include` and `--omit`. With `all`, one option gets the kinds that the other does not name. */
export function readKinds<Kind extends string, Omitted extends string = never>(
  args: Arguments,
  included: readonly Kind[],
  onlyOmitted: readonly Omitted[] = []
): { readonly extras: readonly Kind[]; readonly omit: readonly (Kind | Omitted)[] } {
  const wordsOf = (option: string): string[] =>
    args.all(option).flatMap((text) => text.split(',').map((word) => word.trim()))
  const read = <T extends string>(option: string, other: string, kinds: readonly T[]): T[] => {
    const words = wordsOf(option)
    const unknown = words.find((word) => word !== 'all' && !kinds.some((kind) => kind === word))
    if (unknown !== undefined)
      throw new CtlError(
        `option --${option} must be all, or some of ${kinds.join(',')}, not ${JSON.stringify(unknown)}`
      )
    return kinds.filter((kind) => words.includes(kind) || (words.includes('all') && !wordsOf(other).includes(kind)))
  }
  return { extras: read('include', 'omit', included), omit: read('omit', 'include', [...included, ...onlyOmitted]) }
}
