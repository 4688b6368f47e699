/**
 * Formats the list of commands for `--help`, and suggests a command in place of an unknown one. `main.ts` loads this
 * file only when it needs one of the two.
 */

import { errorInLines } from '@quorate/base/printable'
import { closestWords, didYouMean } from '@quorate/base/suggest'
import { visibleCommands } from './command-table.ts'
import { programName } from './global-options.ts'
import { CtlError, exitCodes } from './io.ts'
import { printable } from './layout.ts'
import { wrap } from './text-width.ts'

/**
 * The headings of the help, each with its commands in order. The name of a group, such as `pin`, stands for those of
 * its commands that were not listed earlier. A command that is missing here is listed under the last heading.
 */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  'Everyday commands': ['add', 'ls', 'cat', 'get', 'link', 'pin ls', 'pin add', 'pin rm', 'status', 'doctor', 'top'],
  'Commands for pins and the trash': ['pin', 'recover', 'ipfs'],
  'Commands for the tree of files': ['sync', 'files'],
  'Commands for websites and names': ['publish', 'name'],
  'Commands for backups': ['backup'],
  'Commands for the machines of the cluster': ['peers', 'members', 'join', 'leave', 'force-leave', 'reload', 'mirrors'],
  'Commands for monitoring': ['health', 'events', 'monitor', 'workers', 'id', 'info', 'version'],
  'Commands for giving others access': ['policy', 'token', 'owner', 'upload-url'],
  'Commands for taking content down': ['deny', 'erase'],
  'Other commands': ['completion']
}

/**
 * Lists all commands by task, or the commands of one group.
 *
 * @param prefix - the name of a group followed by a space, or `''` for all commands
 */
export async function layoutCommands(prefix: string, columns: number): Promise<string> {
  const left = new Set((await visibleCommands()).filter(({ name }) => name.startsWith(prefix)))
  const indent = Math.max(...[...left].map(({ name }) => name.length)) + 4
  const take = (word: string): string[] =>
    [...left]
      .filter((entry) => (word === '' || `${entry.name} `.startsWith(`${word} `)) && left.delete(entry))
      .map(
        ({ name, describe }) =>
          `  ${name}`.padEnd(indent) + wrap(describe, Math.max(20, columns - indent)).join(`\n${' '.repeat(indent)}`)
      )
  const sections = Object.entries(SECTIONS).map(([title, words]) => ({ title, lines: words.flatMap(take) }))
  sections.at(-1)!.lines.push(...take(''))
  const shown = prefix === '' ? sections : [{ title: 'Commands', lines: sections.flatMap(({ lines }) => lines) }]
  return shown.map(({ title, lines }) => `${title}:\n${lines.join('\n')}`).join('\n\n')
}

/** Words of other programs that correspond to a command of another name or group. */
const EQUIVALENTS: ReadonlyMap<string, readonly string[]> = new Map([
  ['unpin', ['pin rm']],
  ['list', ['pin ls', 'ls']],
  ['share', ['link']],
  ['peers add', ['peers invite']]
])

/** Returns the commands that the user may have meant by the first words of a command line. */
function suggestCommands([first = '', second = '']: readonly string[], names: readonly string[]): readonly string[] {
  const equivalent = EQUIVALENTS.get(`${first} ${second}`) ?? EQUIVALENTS.get(first)
  if (equivalent !== undefined) return equivalent.filter((name) => names.includes(name))
  const parts = names.map((name) => name.split(' '))
  const subcommandsOf = (group: string): string[] => parts.flatMap(([head, tail]) => (head === group && tail) || [])
  // The user may have left out the group, as in `gc`.
  const inGroups = names.filter((name) => name.endsWith(` ${first}`))
  const heads = parts.map(([head]) => head!)
  if (!heads.includes(first) && inGroups.length > 0) return inGroups
  const found = closestWords(first, heads).flatMap((head) => {
    const below = closestWords(second, subcommandsOf(head)).map((tail) => `${head} ${tail}`)
    if (below.length > 0) return below
    // The user may have added a group to a command that has none, as in `pin status`.
    return head === first ? names.filter((name) => name === second) : [head]
  })
  if (found.length > 0 || heads.includes(first)) return found
  const tails = parts.flatMap(([, tail]) => tail ?? [])
  return closestWords(first, tails).flatMap((tail) => names.filter((name) => name.endsWith(` ${tail}`)))
}

/**
 * Creates the error for an unknown command. Its first line is the same as without a suggestion.
 *
 * @param words - the command line, beginning with the command
 * @param word - the word that was not recognised
 */
export async function unknownCommand(words: readonly string[], word: string): Promise<CtlError> {
  const names = (await visibleCommands()).map(({ name }) => name)
  const question = didYouMean(suggestCommands(words, names).map((name) => `${programName} ${name}`))
  const message = `No help topic for '${printable(word)}'. ${programName} --help lists the commands`
  return errorInLines((text) => new CtlError(text, { exitCode: exitCodes.unknownCommand }), [message, question])
}
