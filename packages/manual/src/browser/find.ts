/** Ranks the sections of the manual for a query. */

import MiniSearch from 'minisearch'

const MAX_RESULTS = 12
const MAX_QUERY_CHARACTERS = 200
const EXCERPT_CHARACTERS = 240
const STOP_WORDS = new Set('a an and are can do does for how i in is it my of on the to what why with'.split(' '))

export interface Passage {
  readonly url: string
  readonly title: string
  readonly heading: string
  text: string
}

/** A key such as `keep_removed` is found both whole and by its words. */
function tokenize(text: string): string[] {
  const words = text.toLowerCase().match(/[\p{L}\p{N}]+(?:[_-][\p{L}\p{N}]+)*/gu) ?? []
  return words.flatMap((word) => (/[_-]/.test(word) ? [word, ...word.split(/[_-]/)] : word))
}

/** Drops common endings, so that "restoring" finds "restore". */
const processTerm = (word: string): string | null =>
  STOP_WORDS.has(word) ? null : word.replace(/(?<=...)(?:ing|ed|es|e|(?<!s)s)$/, '')

/** Returns the text from the sentence that contains most of the terms. */
function excerpt(text: string, terms: readonly string[]): string {
  const sentences = text.split(/(?<=\. )/)
  const scores = sentences.map((sentence) => terms.filter((term) => sentence.toLowerCase().includes(term)).length)
  const rest = sentences.slice(scores.indexOf(Math.max(...scores))).join('')
  return rest.length > EXCERPT_CHARACTERS ? rest.slice(0, EXCERPT_CHARACTERS).replace(/\S*$/, '…') : rest
}

/** @returns a function that finds the best sections, each with an excerpt as its text */
export function createFinder(passages: readonly Passage[]): (query: string) => Passage[] {
  const index = new MiniSearch({ fields: ['title', 'heading', 'text'], tokenize, processTerm })
  index.addAll(passages.map((passage, id) => ({ ...passage, id })))
  const options = { boost: { heading: 2 }, prefix: true, fuzzy: (term: string) => term.length > 5 && 1 }
  return (query) => {
    const found = new Map<string, Passage>()
    for (const { id, terms } of index.search(query.slice(0, MAX_QUERY_CHARACTERS), options)) {
      const passage = passages[id]!
      if (!found.has(passage.url)) found.set(passage.url, { ...passage, text: excerpt(passage.text, terms) })
      if (found.size === MAX_RESULTS) break
    }
    return [...found.values()]
  }
}
