/** Reads the text files that operators write: `service.json`, further configuration files, `identity.json` and `peerstore`. */

import { readFile } from 'node:fs/promises'
import { decodeText } from '@quorate/client/api'

/**
 * @param onGuess - called if the file is not Unicode, and is read as Windows-1252
 * @throws the error of `readFile`
 */
export const readTextFile = async (path: string, onGuess?: () => void): Promise<string> =>
  decodeText(await readFile(path), onGuess)

const STRING = /"[^"\\\n]*(?:\\.[^"\\\n]*)*"/.source
const COMMENTS = new RegExp(`(${STRING})|(?://|#).*|/\\*[^]*?\\*/`, 'g')
/** A comma that follows no value stays, so that it is an error. */
const LAST_COMMAS = new RegExp(`(${STRING}|[[{,]\\s*,)|,(?=\\s*[}\\]])`, 'g')

/**
 * Turns the text of a configuration file into JSON. Comments, and commas after the last item of an object or array, become spaces, so that errors name
 * the right line and column.
 */
export function plainJson(text: string): string {
  const blank = (found: string, kept: string | undefined): string => kept ?? found.replace(/[^\n]/g, ' ')
  return text.replace(/\r\n?/g, '\n').replace(COMMENTS, blank).replace(LAST_COMMAS, blank)
}

/**
 * Says where a text stops being JSON. The message of the parser is no use: it quotes the text, which may be a secret, and often names no place.
 */
export function jsonFault(text: string): string {
  if (text.trim() === '') return 'it is empty'
  let [valid, invalid] = [0, text.length]
  while (invalid - valid > 1) {
    const middle = (valid + invalid) >> 1
    if (canContinue(text.slice(0, middle))) valid = middle
    else invalid = middle
  }
  const lines = text.slice(0, invalid - 1).split('\n')
  return `it is not JSON at line ${lines.length}, column ${lines.at(-1)!.length + 1}`
}

/** Whether some JSON begins with this text. */
function canContinue(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch (error) {
    const { message } = error as SyntaxError
    return message.includes('end of JSON') || message.includes(`at position ${text.length} `)
  }
}

/**
 * The keys that an object has twice, with the line of the later one. The parser takes that one and ignores the other, which may be the one that the
 * operator has just written.
 *
 * @param text - valid JSON
 */
export function repeatedKeys(text: string): readonly { readonly key: string; readonly line: number }[] {
  const repeated: { key: string; line: number }[] = []
  const objects: Set<string>[] = []
  for (const { 0: token, 1: key, index } of text.matchAll(/("(?:[^"\\]|\\.)*")\s*:|"(?:[^"\\]|\\.)*"|[{}]/g)) {
    if (token === '{') objects.push(new Set())
    else if (token === '}') objects.pop()
    else if (key !== undefined) {
      if (objects.at(-1)!.has(key)) repeated.push({ key, line: text.slice(0, index).split('\n').length })
      objects.at(-1)!.add(key)
    }
  }
  return repeated
}

/**
 * The line of each key, and of each object in a list, by its path, such as `ports.http` or `services.0`. Paths have at most four parts.
 *
 * @param text - valid JSON
 */
export function jsonLines(text: string): ReadonlyMap<string, number> {
  const lines = new Map<string, number>()
  // The current key of each open object, and the current index of each open list.
  const path: (string | number)[] = []
  let line = 1
  const note = (): void => void (path.length <= 4 && lines.set(path.join('.'), line))
  for (const { 0: token, 1: key } of text.matchAll(/("(?:[^"\\]|\\.)*")(?=\s*:)|"(?:[^"\\]|\\.)*"|[{}[\],\n]/g)) {
    const last = path.at(-1)
    if (token === '\n') line++
    else if (token === '{' || token === '[') {
      if (typeof last === 'number') note()
      path.push(token === '{' ? '' : 0)
    } else if (token === '}' || token === ']') path.pop()
    else if (token === ',' && typeof last === 'number') path[path.length - 1] = last + 1
    else if (key !== undefined) {
      path[path.length - 1] = JSON.parse(key) as string
      note()
    }
  }
  return lines
}
