/** Extracts the text of selected elements from an EC2 response. */

import { readXml, type Xml } from '@quorate/base/xml'

/**
 * Returns the texts of the elements at the given paths.
 *
 * @param paths - each path consists of element names below the root, joined by `/`
 * @returns for each path, the trimmed and non-empty texts of its elements. Undefined if the XML is invalid, truncated
 *   or nested too deeply, or has a different root
 */
export function xmlTexts(xml: string, root: string, paths: readonly string[]): string[][] | undefined {
  let top: Xml
  try {
    // The tag of any instance may contain a character that XML forbids, and no caller needs such a character.
    top = readXml(xml.trimStart().replace(FORBIDDEN, '\ufffd'))
  } catch {
    return undefined
  }
  if (top.name !== root) return undefined
  const below = (parents: readonly Xml[], name: string): Xml[] =>
    parents.flatMap(({ children }) => children.filter((child) => child.name === name))
  return paths.map((path) =>
    path
      .split('/')
      .reduce(below, [top])
      .flatMap(({ text }) => text.trim() || [])
  )
}

/** Matches control characters, also as references. */
const FORBIDDEN = /[^\t\n\r\x20-\ufffd]|&#(?:x0*(?:1?[\da-f]|fff[ef])|0*(?:[12]?\d|3[01]));/gi
