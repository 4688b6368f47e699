/**
 * Tracks which view of the dashboard is shown. The route is stored in the URL's hash, so that links and the browser's
 * Back and Forward buttons work.
 */

import { signal } from '@preact/signals'

const pageNames = ['overview', 'pins', 'files', 'names', 'trash', 'cluster', 'owners', 'tokens', 'denials'] as const

export interface PageRoute {
  readonly page: (typeof pageNames)[number]
  /** The CID of the pin or of the version of a file that is open, or an empty string. */
  readonly cid: string
  /** The search text of the page's list. For a version of a file, the path that it had. */
  readonly search: string
  readonly filter: string
  /** The order of the list of pins: `newest`, `oldest`, or an empty string for the peer's own order. */
  readonly order: string
  /** The content path that the user is browsing, or an empty string. */
  readonly path: string
  /** The cursor of the folder's page that is shown. */
  readonly after: string
  /** When the open version of a file was removed, in milliseconds. */
  readonly at: string
}

function read(): PageRoute {
  const [path = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?')
  const [page, cid = ''] = path.split('/')
  const parameters = new URLSearchParams(query)
  return {
    page: pageNames.find((name) => name === page) ?? 'overview',
    cid,
    search: parameters.get('search') ?? '',
    filter: parameters.get('filter') ?? '',
    order: ['newest', 'oldest'].find((name) => name === parameters.get('order')) ?? '',
    path: parameters.get('path') ?? '',
    after: parameters.get('after') ?? '',
    at: parameters.get('at') ?? ''
  }
}

export const route = signal(read())
addEventListener('hashchange', () => (route.value = read()))

export function linkTo({ page, cid = '', ...parameters }: Partial<PageRoute>): string {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== ''))
  const path = page === undefined || page === 'overview' ? '' : page
  return `#/${path}${cid === '' ? '' : `/${cid}`}${query.size === 0 ? '' : `?${String(query).replaceAll('%2F', '/')}`}`
}

/**
 * Sets the search text of a page, unless the user has already left that page. It reads the URL directly, because
 * `route` is updated only after the `hashchange` event.
 */
export function searchIn(page: PageRoute['page'], search: string): void {
  const now = read()
  if (now.page !== page) return
  // Replace the current entry of the browser's history, so that typing does not add an entry for each search.
  history.replaceState(null, '', linkTo({ ...now, search }))
  route.value = read()
}

/** Navigates to a view. */
export function go(to: Partial<PageRoute>): void {
  location.hash = linkTo(to)
}
