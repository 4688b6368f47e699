/** Reads the documents that S3 returns, such as listings and errors. They are not always well-formed XML. */

import { readXml, type Xml } from '@quorate/base/xml'

/**
 * A key may contain characters that XML forbids, and S3 lists it anyway. Some servers do not escape `&` in a message.
 * Such characters pass the parser as U+FFFD and their number, so that a listing can continue after the exact key.
 */
const AWKWARD =
  /&#(\d{1,7}|x[\da-fA-F]{1,6});|&(?!(?:amp|lt|gt|quot|apos);)|[^\t\n\r\x20-\ud7ff\ue000-\ufffc\u{10000}-\u{10ffff}]/gu
/** Each of them takes memory. An ordinary page of a listing has at most the 2,000 quotes of its ETags. */
const MAX_AWKWARD = 200_000

function masked(text: string): string {
  let [result, end, count] = ['', 0, 0]
  for (const { 0: found, 1: reference, index } of text.matchAll(AWKWARD)) {
    if (++count > MAX_AWKWARD) throw new SyntaxError(`more than ${MAX_AWKWARD} characters need an escape`)
    const point = reference === undefined ? found.codePointAt(0)! : Number(`0${reference}`)
    result += `${text.slice(end, index)}\ufffd${point <= 0x10ffff ? point : 0xfffd};`
    end = index + found.length
  }
  return result + text.slice(end)
}

/** Returns the root element, or undefined if the body is empty, cut off or not XML, like the error page of a proxy. */
export function documentOf(body: Buffer): Xml | undefined {
  const text = body.toString().trimStart()
  try {
    return text.startsWith('<') ? readXml(masked(text)) : undefined
  } catch {
    return undefined
  }
}

function first(parent: Xml | undefined, name: string): Xml | undefined {
  for (const child of parent?.children ?? []) {
    const found = child.name === name ? child : first(child, name)
    if (found !== undefined) return found
  }
  return undefined
}

/** Returns the text of the first element with this name at any depth, or an empty string if there is none. */
export const textOf = (parent: Xml | undefined, name: string): string =>
  first(parent, name)?.text.replace(/\ufffd(\d+);/g, (_, point: string) => String.fromCodePoint(Number(point))) ?? ''
