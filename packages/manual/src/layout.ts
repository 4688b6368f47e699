/** The frame of every page: the header with the search field, the navigation, and the list of the page's sections. */

import { escapeHtml } from './markdown.ts'
import { linkFrom, type Page } from './pages.ts'

export const SEARCH_PAGE = { path: 'search.html', chapter: '', title: 'Search' }
export type Place = typeof SEARCH_PAGE

function navigation(here: Place, pages: readonly Page[]): string {
  const item = ({ path, title }: Page): string =>
    `<li><a href="${linkFrom(here, path)}"${path === here.path ? ' aria-current="page"' : ''}>${escapeHtml(title)}</a>`
  const chapters = [...Map.groupBy(pages, ({ chapter }) => chapter)].filter(([chapter]) => chapter !== '')
  return chapters
    .map(([chapter, listed]) => {
      const list = `<summary>${escapeHtml(chapter)}</summary><ul>${listed.map(item).join('')}</ul>`
      return `<details${chapter === here.chapter ? ' open' : ''}>${list}</details>`
    })
    .join('\n')
}

export function layout(here: Place, content: string, pages: readonly Page[]): string {
  const sections = [...content.matchAll(/<h2 id="(.*?)">(.*?)<\/h2>/g)].map(
    ([, anchor, heading]) => `<li><a href="#${anchor}">${heading}</a>`
  )
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(here.title)} – Quorate</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="${linkFrom(here, 'style.css')}">
<script defer src="${linkFrom(here, here.path === SEARCH_PAGE.path ? 'search.js' : 'page.js')}"></script>
<header>
<a href="${linkFrom(here, 'index.html')}">Quorate manual</a>
<input type="search" aria-label="Search the manual" placeholder="Search" data-page="${linkFrom(here, SEARCH_PAGE.path)}">
</header>
<main>${content}</main>
<nav class="chapters" aria-label="Chapters">${navigation(here, pages)}</nav>
<nav class="sections" aria-label="On this page"><ul>${sections.join('')}</ul></nav>
</html>
`
}
