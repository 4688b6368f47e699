/** The options with which `add`, `publish` and `sync` leave files out. */

import { errorMessage, readUpTo } from '@quorate/base'
import { decodeText, InvalidTextError } from '@quorate/client'
import type { Options } from 'yargs'
import type { Arguments } from './arguments.ts'
import type { Context } from './context.ts'
import { CtlError, isYes } from './io.ts'
import { readFile, type WalkOptions } from './sources.ts'

const MAX_FILE_BYTES = 1024 * 1024

export const excludeFlags: Record<string, Options> = {
  exclude: {
    alias: 'ignore',
    type: 'string',
    describe: 'Leave out what matches this pattern, as in .gitignore. May be repeated'
  },
  'exclude-from': {
    alias: 'ignore-rules-path',
    type: 'string',
    describe: 'Read such patterns from this file. May be repeated'
  }
}

async function readPatterns(path: string): Promise<string> {
  const bytes = await readUpTo(readFile(path), MAX_FILE_BYTES)
  if (bytes === undefined)
    throw new CtlError(`the patterns in ${JSON.stringify(path)} have more than ${MAX_FILE_BYTES} bytes`)
  try {
    // A pattern that is misread would not match, and the file that it names would be uploaded.
    return decodeText(bytes, () => {
      throw new InvalidTextError('it is not valid UTF-8')
    })
  } catch (cause) {
    throw new CtlError(`cannot read the patterns in ${JSON.stringify(path)}: ${errorMessage(cause)}`)
  }
}

/**
 * Returns undefined without patterns. If patterns conflict, `--exclude` overrides `--exclude-from`. It warns of each
 * pattern on the command line that cannot match, and then asks in a terminal whether to continue.
 *
 * @param sources - the paths to which the patterns apply
 */
export async function readExclusions(
  args: Arguments,
  { warn, io }: Pick<Context, 'warn' | 'io'>,
  sources: readonly string[]
): Promise<WalkOptions['excludes']> {
  const [files, typed] = [await Array.fromAsync(args.all('exclude-from'), readPatterns), args.all('exclude')]
  if (files.length + typed.length === 0) return undefined
  const [{ default: ignore }, { faultOf }] = await Promise.all([import('ignore'), import('./pattern-faults.ts')])
  // macOS and other systems write the same accented letter with different code points.
  const rulesOf = (...texts: readonly string[]) =>
    ignore({ ignoreCase: false, allowRelativePaths: true }).add(texts.flatMap((text) => linesOf(text.normalize())))
  const matches = (pattern: string, path: string): boolean => rulesOf(pattern).ignores(path.normalize())
  let hasFault = false
  // An argument with several lines has the content of a file, with its comments and empty lines.
  for (const [at, pattern] of typed.entries()) {
    const followsOthers = files.length > 0 || typed.slice(0, at).some((one) => !one.startsWith('!'))
    const fault = linesOf(pattern).length > 1 ? undefined : faultOf(pattern, { sources, followsOthers, matches })
    if (fault === undefined) continue
    hasFault = true
    const advice = fault.instead.map((one) => ` --exclude ${quoted(one)}`).join('')
    await warn(`--exclude ${quoted(pattern)} has no effect: ${fault.why}${advice && `. Write${advice}`}`)
  }
  const asks = hasFault && !['force', 'dry-run', 'only-hash'].some((name) => args.flag(name))
  if (asks && io.ask !== undefined && !isYes(await io.ask('Continue anyway? [y/N] ')))
    throw new CtlError('nothing was changed')
  const rules = rulesOf(...files, ...typed)
  return (path, isFolder) => rules.ignores(path.normalize() + (isFolder ? '/' : ''))
}

const linesOf = (text: string): string[] => text.split(/\r\n?|\n/)
const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`
