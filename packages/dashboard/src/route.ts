/** The part of the page that is shown. It is in the hash of the address, so that links and the buttons of the browser work. */

import { signal } from '@preact/signals'

const pageNames = ['overview', 'pins', 'names', 'trash', 'cluster', 'owners', 'tokens', 'denials'] as const

export interface PageRoute {
  readonly page: (typeof pageNames)[number]
  /** The open pin. */
  readonly cid: string
  /** Of the list. */
  readonly search: string
  readonly filter: string
}

function read(): PageRoute {
  const [path = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?')
  const [page, cid = ''] = path.split('/')
  const parameters = new URLSearchParams(query)
  return {
    page: pageNames.find((name) => name === page) ?? 'overview',
    cid,
    search: parameters.get('search') ?? '',
    filter: parameters.get('filter') ?? ''
  }
}

export const route = signal(read())
addEventListener('hashchange', () => (route.value = read()))

export function linkTo({ page, cid = '', search = '', filter = '' }: Partial<PageRoute>): string {
  const query = new URLSearchParams({ ...(search === '' ? {} : { search }), ...(filter === '' ? {} : { filter }) })
  const path = page === undefined || page === 'overview' ? '' : page
  return `#/${path}${cid === '' ? '' : `/${cid}`}${query.size === 0 ? '' : `?${query}`}`
}

/** Sets the search of a page, unless the user has left it. This reads the address, because `route` follows it a moment later. */
export function searchIn(page: PageRoute['page'], search: string): void {
  const now = read()
  if (now.page === page) go({ ...now, search }, { replace: true })
}

/** @param options - `replace`: without a step in the history of the browser */
export function go(to: Partial<PageRoute>, { replace = false } = {}): void {
  if (replace) {
    history.replaceState(null, '', linkTo(to))
    route.value = read()
  } else location.hash = linkTo(to)
}
