/**
 * The dashboard's entry point, with its header and navigation. `build.ts` bundles this file, and the peer serves the
 * result at `/ui/`.
 */

import { computed, effect } from '@preact/signals'
import { emptyOverview, nameOf, routes } from '@quorate/client'
import { type ComponentType, render } from 'preact'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Notices } from './dialog.tsx'
import { DropZone } from './file-input.tsx'
import { later } from './later.tsx'
import { connection, connectionError, hasFiles, overview, start, summary } from './live.ts'
import { Overview } from './overview.tsx'
import { linkTo, type PageRoute, route } from './route.ts'
import { isOperator, may, needsToken } from './session.ts'
import { SignIn, User } from './sign-in.tsx'
import { Uploads } from './uploads.tsx'
import { useRead } from './use-read.ts'

interface PageEntry {
  readonly title: string
  readonly Page: ComponentType
  readonly isAllowed: () => boolean
}

const pages: Readonly<Record<PageRoute['page'], PageEntry>> = {
  overview: { title: 'Overview', Page: Overview, isAllowed: isOperator },
  pins: { title: 'Pins', Page: later('Pins'), isAllowed: () => may(routes.search) },
  files: { title: 'Files', Page: later('Files'), isAllowed: () => may(routes.filesList) },
  names: { title: 'Names', Page: later('Names'), isAllowed: () => may(routes.names) },
  trash: { title: 'Trash', Page: later('Trash'), isAllowed: () => may(routes.removedPins) },
  cluster: { title: 'Cluster', Page: later('Cluster'), isAllowed: isOperator },
  owners: { title: 'Owners', Page: later('Owners'), isAllowed: () => may(routes.ownerCreate) },
  tokens: { title: 'Tokens', Page: later('Tokens'), isAllowed: () => may(routes.tokens) },
  denials: { title: 'Denials', Page: later('Denials'), isAllowed: () => may(routes.denials) }
}

const allowed = computed(() => (Object.keys(pages) as PageRoute['page'][]).filter((name) => pages[name].isAllowed()))
/**
 * The page to show. If the user may not see the requested page, this is the first page that they may see. An owner who
 * has files starts with them, because its list of pins would look like an empty account.
 */
const shown = computed(
  () => allowed.value.find((name) => name === route.value.page) ?? (hasFiles.value ? 'files' : allowed.value[0])
)
effect(() => {
  if (shown.value === 'files' && route.value.page !== 'files') location.replace(linkTo({ page: 'files' }))
})

function App() {
  const page = shown.value
  const isKnown = page !== undefined && !(isOperator() && overview.value === emptyOverview)
  const Page = needsToken ? SignIn : isKnown ? pages[page].Page : Start
  return (
    <>
      <header class="top">
        <a class="brand" href={linkTo({})}>
          <svg viewBox="0 0 32 32" aria-hidden="true">
            <path d="M16 5.5 27 25H5Z" />
            <circle cx="16" cy="5.5" r="4.5" />
            <circle cx="27" cy="25" r="4.5" />
            <circle cx="5" cy="25" r="4.5" />
          </svg>
          Quorate
        </a>
        <nav aria-label="Pages">
          {allowed.value.map((name) => (
            <a key={name} href={linkTo({ page: name })} aria-current={name === page ? 'page' : undefined}>
              {pages[name].title}
            </a>
          ))}
        </nav>
        {!needsToken && <Connection />}
        {!needsToken && <User />}
        <a href="manual/" target="_blank" rel="noopener">
          Manual
        </a>
      </header>
      <Page />
      <Uploads />
      <Notices />
      <DropZone />
    </>
  )
}

/** Shows the state of the connection, and the name of the peer that serves the dashboard. */
function Connection() {
  const state = connection.value
  const [name, setName] = useState('')
  useRead(async () => state === 'live' && isOperator() && setName(nameOf(await client.id())), [state])
  return (
    <p class={`connection ${state}`} role="status">
      {state === 'live' ? 'Live' : state === 'lost' ? 'No connection' : 'Connecting…'}
      {name !== '' && <span class="name">{name}</span>}
    </p>
  )
}

/** Polling interval of the start screen. A peer sends no events until it belongs to a cluster. */
const ASK_AGAIN_MS = 5_000

/**
 * The screen shown until the first event arrives. If the peer has no cluster yet, it shows what the peer is waiting
 * for.
 */
function Start() {
  const [reason, setReason] = useState('')
  const isLost = connection.value === 'lost'
  const ask = async () =>
    isOperator() &&
    client.agent().then(
      ({ waitingFor }) => setReason(waitingFor),
      () => isLost && setReason('The peer does not answer.')
    )
  useRead(ask, [isLost, isOperator()], ASK_AGAIN_MS)
  return (
    <main>
      {isLost || reason !== '' ? (
        <div class="empty" role="alert">
          <h1>The cluster is not ready</h1>
          <p>{connectionError.value || reason}</p>
          <p class="quiet">This page tries again by itself.</p>
        </div>
      ) : (
        <h1 class="busy">Asking the peer…</h1>
      )}
    </main>
  )
}

// Prefix the tab's title with "!" if the cluster has a problem, so that this is visible from other tabs.
effect(() => {
  const isGood = !isOperator() || summary.value.level === 'good' || summary.value.level === 'busy'
  document.title = `${connection.value === 'live' && !isGood ? '! ' : ''}${needsToken ? 'Sign in' : pages[shown.value ?? 'overview'].title} – Quorate`
})
if (!needsToken) void start()
render(<App />, document.body)
