/** Selects the users' pages. `docs/README.md` lists them, and its part for contributors is left out. */

import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../../..', import.meta.url))
export const CONTENTS = 'docs/README.md'

export interface Page {
  /** The path of the Markdown file in the repository. */
  readonly source: string
  /** The path in the site. */
  readonly path: string
  /** The heading under which the table of contents lists the page. */
  readonly chapter: string
  readonly title: string
  readonly markdown: string
}

function pathOf(source: string): string {
  if (source === CONTENTS) return 'index.html'
  if (source === 'README.md') return 'about.html'
  return source
    .toLowerCase()
    .replace(/^docs\//, '')
    .replace(/(\/readme)?\.md$/, '.html')
}

function readPage(source: string, chapter: string): Page {
  const markdown = readFileSync(join(root, source), 'utf8')
    .replace(/^## For contributors$.*/ms, '')
    .replace(/^<!--.*?-->/gms, '')
    .replace(/<picture>.*?<img src="(.*?)".*?alt="(.*?)".*?<\/picture>/gs, '![$2]($1)')
  const title = /^# (.+)/m.exec(markdown)?.[1]?.replaceAll('`', '')
  if (title === undefined) throw new Error(`${source} has no title`)
  return { source, path: pathOf(source), chapter, title, markdown }
}

/** Returns the pages by their source, in the order of the table of contents. */
export function readPages(): ReadonlyMap<string, Page> {
  const contents = readPage(CONTENTS, '')
  const pages = new Map([[CONTENTS, contents]])
  for (const part of contents.markdown.split(/^## /m).slice(1))
    for (const [, link] of part.matchAll(/\]\(([^)#]+\.md)/g)) {
      const source = posix.join('docs', link!)
      if (!pages.has(source)) pages.set(source, readPage(source, part.split('\n')[0]!.trim()))
    }
  return pages
}

/** All links are relative, so that the site works from a disk and behind a reverse proxy. */
export const linkFrom = (page: Pick<Page, 'path'>, path: string): string =>
  posix.relative(posix.dirname(page.path), path)
