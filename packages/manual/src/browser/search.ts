/** The script of the search page, which shows results while the user types. */

import { createFinder, type Passage } from './find.ts'

/** Inserted by `site.ts`. */
declare const PASSAGES: readonly Passage[]

const find = createFinder(PASSAGES)
const field = document.querySelector('input')!

function itemOf({ url, title, heading, text }: Passage): HTMLElement {
  const link = document.createElement('a')
  link.href = url
  link.textContent = heading === title ? title : `${title} › ${heading}`
  const item = document.createElement('li')
  item.append(link, text)
  return item
}

function show(): void {
  const found = find(field.value)
  const advice = field.value.trim() === '' ? 'Type a few words.' : `Nothing was found for “${field.value}”.`
  document.querySelector('[role=status]')!.textContent = found.length === 0 ? advice : ''
  document.querySelector('#results')!.replaceChildren(...found.map(itemOf))
  history.replaceState(null, '', `?q=${encodeURIComponent(field.value)}`)
}

field.value = new URLSearchParams(location.search).get('q') ?? ''
field.addEventListener('input', show)
field.focus()
show()
