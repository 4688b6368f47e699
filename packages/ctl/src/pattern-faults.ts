/**
 * Finds the patterns of `--exclude` and `--exclude-from` that cannot do what they seem to. A shell completes paths from
 * the current folder, but a pattern has the syntax of `.gitignore`, and is relative to the source. Used by
 * `exclusions.ts`.
 */

import { lstatSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, isAbsolute, join, posix, relative, resolve, sep } from 'node:path'
import { orUndefined } from '@quorate/base'

export interface PatternFault {
  readonly why: string
  /** The patterns that were probably meant. */
  readonly instead: readonly string[]
}

export interface PatternSetting {
  /** The paths on the command line. */
  readonly sources: readonly string[]
  /** Whether an earlier pattern excludes anything, which a pattern with `!` could include again. */
  readonly followsOthers: boolean
  /** Whether the pattern is a line of a list, such as a `.gitignore`, and so was not typed for this source. */
  readonly isList?: boolean
  readonly matches: (pattern: string, path: string) => boolean
}

const WILDCARD = /[*?[\\]/
const RELATIVE = 'a pattern is a path within the source, without ".", ".." or "~"'

const escaped = (path: string): string => path.replace(/[\\*?[\]]|^[#!]| $/g, '\\$&')
const entryAt = (path: string) => orUndefined(() => lstatSync(path))

/** Returns undefined if the pattern can match. */
export function faultOf(pattern: string, setting: PatternSetting): PatternFault | undefined {
  const { sources, followsOthers, isList, matches } = setting
  if (pattern.trim() === '') return { why: 'it is empty', instead: [] }
  if (pattern.startsWith('#')) return { why: 'a "#" begins a comment', instead: [`\\${pattern}`] }
  if (pattern.startsWith('!')) {
    if (!followsOthers) return { why: 'a "!" includes again what earlier patterns exclude', instead: [`\\${pattern}`] }
    const fault = /^!#/.test(pattern) ? undefined : faultOf(pattern.slice(1), setting)
    return fault && { ...fault, instead: fault.instead.map((one) => `!${one}`) }
  }
  const exists = (path: string): boolean => sources.some((source) => entryAt(join(source, path)) !== undefined)
  // A backslash escapes the next character. Before an ordinary one, or after a folder, it was meant as a separator.
  const [, folder, next = ''] = /^([^\\]+)\\(.?)/.exec(pattern) ?? []
  const isSeparator = /[\p{L}\p{N}_]/u.test(next) || /^(?:\.\.?|[a-z]:)$/i.test(folder ?? '')
  if (folder !== undefined && (isSeparator || (/[*.]/.test(next) && exists(`${folder}/`))) && !exists(pattern)) {
    const withSlashes = pattern.replaceAll('\\', '/')
    return { why: 'folders are separated by "/"', instead: faultOf(withSlashes, setting)?.instead ?? [withSlashes] }
  }
  const hasDots = /(?:^|\/)\.\.?(?:\/|$)|\/\//.test(pattern)
  const parts = pattern.split('/')
  const literal = parts
    .slice(
      0,
      [...parts, '*'].findIndex((part) => WILDCARD.test(part))
    )
    .join('/')
  const meant = sources
    .map((source) => pathInSource(parts, source) ?? pathAfterName(pattern, source))
    .find((path) => path !== undefined)
  const isAsMeant = meant === undefined || meant === posix.join('/', pattern)
  if (meant === undefined && pattern.startsWith('~/') && !exists('~')) return { why: RELATIVE, instead: [] }
  if (hasDots || (!isAsMeant && (literal === '' || !exists(literal)))) {
    const path = meant ?? (parts.includes('..') ? '/' : posix.join(pattern.startsWith('./') ? '/' : '', pattern))
    const entry = sources.map((source) => entryAt(join(source, path))).find(Boolean)
    return { why: RELATIVE, instead: /^[./]+$/.test(path) ? [] : [entry ? escaped(path) : path] }
  }
  const name = pattern.replace(/^\/|\/$/g, '')
  const entry = sources.map((source) => entryAt(join(source, name))).find(Boolean)
  if (entry !== undefined) {
    if (matches(pattern, entry.isDirectory() ? `${name}/` : name)) return undefined
    const isSlash = pattern.endsWith('/') && !entry.isDirectory()
    // A list often has `build/` for folders at any depth, beside a script named `build`.
    if (isSlash && isList) return undefined
    const why = isSlash ? 'a "/" at its end matches only folders' : 'some of its characters have a special meaning'
    return { why, instead: [escaped(isSlash ? pattern.slice(0, -1) : pattern)] }
  }
  const bare = pattern.replace(/\\./g, '_')
  if (/\\$|\[[^\]]*$/.test(bare)) return { why: 'it has a lone "[" or "\\"', instead: [escaped(pattern)] }
  const [, before, list, after] = (bare.includes('{') && /^([^{]*)\{([^{}]*,[^{}]*)\}([^{]*)$/.exec(pattern)) || []
  if (list !== undefined)
    return { why: 'braces are not expanded', instead: list.split(',').map((one) => before + one + after) }
  // A name may contain commas and spaces, so they are a fault only if a part of the pattern names something.
  const items = pattern
    .split(',')
    .map((item) => item.trim())
    .filter((item) => /[^./]/.test(item))
  if (isList || !items.some(exists) || items[0] === pattern.trimEnd()) return undefined
  return { why: 'commas and leading spaces are a part of the name', instead: items }
}

/** If a pattern begins with the source's own name, as it would for `rsync` or `tar`, returns the path after that. */
function pathAfterName(pattern: string, source: string): string | undefined {
  const [, first, rest] = /^(?:\.?\/|\*\*\/)?([^/]+)(\/.+)$/.exec(pattern) ?? []
  return first === basename(resolve(source)) && entryAt(join(source, first)) === undefined ? rest : undefined
}

/** Reads a pattern as a shell would read a path. If that leads into the source, returns the path from its top. */
function pathInSource(parts: readonly string[], source: string): string | undefined {
  const top = orUndefined(() => realpathSync(source))
  // A name without a slash matches in every folder.
  if (top === undefined || parts.slice(1).every((part) => part === '')) return undefined
  const first = parts[0] === '~' ? homedir() : parts[0] || '/'
  for (let count = 1; count <= parts.length; count++) {
    const place = orUndefined(() => realpathSync(join(first, ...parts.slice(1, count))))
    if (place === undefined) return undefined
    const path = relative(top, place)
    const inner = posix.join(...path.split(sep), parts.slice(count).join('/'))
    if (!isAbsolute(path) && !/^\.\.(?:\/|$)/.test(inner)) return posix.join('/', inner)
  }
  return undefined
}
