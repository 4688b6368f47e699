/** The options with which `add`, `publish` and `sync` leave files out. */

import { readUpTo } from '@quorate/base'
import { decodeText } from '@quorate/client'
import type { Options } from 'yargs'
import type { Arguments } from './arguments.ts'
import { CtlError } from './io.ts'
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
  return decodeText(bytes)
}

/** Returns undefined without patterns. If patterns conflict, `--exclude` overrides `--exclude-from`. */
export async function readExclusions(args: Arguments): Promise<WalkOptions['excludes']> {
  const texts = [...(await Array.fromAsync(args.all('exclude-from'), readPatterns)), ...args.all('exclude')]
  if (texts.length === 0) return undefined
  const { default: ignore } = await import('ignore')
  // macOS and other systems write the same accented letter with different code points.
  const lines = texts.flatMap((text) => text.normalize().split(/\r\n?|\n/))
  const rules = ignore({ ignoreCase: false, allowRelativePaths: true }).add(lines)
  return (path, isFolder) => rules.ignores(path.normalize() + (isFolder ? '/' : ''))
}
