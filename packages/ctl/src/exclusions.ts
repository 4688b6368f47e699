/** The options with which `add`, `publish` and `sync` leave files out. */

import { statSync } from 'node:fs'
import { errorMessage, orUndefined, readUpTo } from '@quorate/base'
import { decodeText, InvalidTextError } from '@quorate/client'
import type { Options } from 'yargs'
import type { Arguments } from './arguments.ts'
import { CtlError } from './io.ts'
import { printable } from './layout.ts'
import { nameOf, readFile, type WalkOptions } from './sources.ts'

const MAX_FILE_BYTES = 1024 * 1024
const MAX_FAULTS = 10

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
 * Returns undefined without patterns. If patterns conflict, `--exclude` overrides `--exclude-from`.
 *
 * @param sources - the paths to which the patterns apply
 * @throws {CtlError} if a pattern cannot match, because the files that it was meant for would be uploaded
 */
export async function readExclusions(args: Arguments, sources: readonly string[]): Promise<WalkOptions['excludes']> {
  const [paths, typed] = [args.all('exclude-from'), args.all('exclude')]
  if (paths.length + typed.length === 0) return undefined
  const files = await Array.fromAsync(paths, readPatterns)
  const [{ default: ignore }, { faultOf }] = await Promise.all([import('ignore'), import('./pattern-faults.ts')])
  // macOS and other systems write the same accented letter with different code points.
  const testOf = (...texts: readonly string[]) => {
    const rules = ignore({ ignoreCase: false, allowRelativePaths: true })
    rules.add(texts.flatMap((text) => linesOf(text.normalize())))
    return (path: string, isFolder = false): boolean => rules.ignores(path.normalize() + (isFolder ? '/' : ''))
  }
  const excludes = testOf(...files, ...typed)
  const matches = (pattern: string, path: string): boolean => excludes(path) || testOf(pattern)(path)
  const faults: string[] = []
  for (const [at, text] of [...files, ...typed].entries()) {
    const [path, lines] = [paths[at], linesOf(text)]
    // An argument with several lines has the content of a file, with its comments and empty lines.
    const isList = path !== undefined || lines.length > 1
    const followsOthers = isList || files.length > 0 || typed.slice(0, at).some((one) => !one.startsWith('!'))
    for (const [line, pattern] of lines.entries()) {
      const fault =
        isList && /^(?:#|\s*$)/.test(pattern)
          ? undefined
          : faultOf(pattern, { sources, followsOthers, isList, matches })
      if (fault === undefined) continue
      const option = path === undefined ? '--exclude ' : ''
      const place = path === undefined ? '' : ` in line ${line + 1} of ${JSON.stringify(path)}`
      const advice = fault.instead.map((one) => ` ${option}${quoted(one)}`).join('')
      faults.push(`${option}${quoted(pattern)}${place} cannot match: ${fault.why}${advice && `. Write${advice}`}`)
    }
  }
  // The patterns apply below each source. In `add -r * --exclude payroll`, the pattern means a source itself.
  for (const source of sources) {
    const isFolder = orUndefined(() => statSync(source).isDirectory()) === true
    if ((sources.length > 1 || !isFolder) && excludes(nameOf(source), isFolder))
      faults.push(`${JSON.stringify(source)} is excluded, but it is also a path to add. Leave it off the command line`)
  }
  if (faults.length > 0) throw new CtlError(printable(faults.slice(0, MAX_FAULTS).join('. ')))
  return excludes
}

const linesOf = (text: string): string[] => text.split(/\r\n?|\n/)
const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`
