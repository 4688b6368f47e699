/** The frame of the web page. `build.ts` bundles this file, and the peer serves it at `/ui/`. */

import { effect } from '@preact/signals'
import { emptyOverview, nameOf } from '@quorate/client'
import { type ComponentType, render } from 'preact'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Cluster } from './cluster.tsx'
import { Notices } from './dialog.tsx'
import { connection, overview, refusal, startEvents, summary } from './live.ts'
import { Names } from './names.tsx'
import { Overview } from './overview.tsx'
import { Pins } from './pins.tsx'
import { linkTo, type PageRoute, route } from './route.ts'
import { Trash } from './trash.tsx'
import { DropZone, Uploads } from './uploads.tsx'
import { useRead } from './use-read.ts'

const pages: Readonly<Record<PageRoute['page'], { readonly title: string; readonly Page: ComponentType }>> = {
  overview: { title: 'Overview', Page: Overview },
  pins: { title: 'Pins', Page: Pins },
  names: { title: 'Names', Page: Names },
  trash: { title: 'Trash', Page: Trash },
  cluster: { title: 'Cluster', Page: Cluster }
}

function App() {
  const { page } = route.value
  const { Page } = pages[page]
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
          {Object.entries(pages).map(([name, { title }]) => (
            <a
              key={name}
              href={linkTo({ page: name as PageRoute['page'] })}
              aria-current={name === page ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        <Connection />
      </header>
      {overview.value === emptyOverview ? <Start /> : <Page />}
      <Uploads />
      <Notices />
      <DropZone />
    </>
  )
}

/** Says whether the page is up to date, and which peer serves it. */
function Connection() {
  const state = connection.value
  const [name, setName] = useState('')
  useRead(async () => state === 'live' && setName(nameOf(await client.id())), [state])
  return (
    <p class={`connection ${state}`} role="status">
      {state === 'live' ? 'Live' : state === 'lost' ? 'No connection' : 'Connecting…'}
      {name !== '' && <span class="name">{name}</span>}
    </p>
  )
}

/** There are no events before the peer belongs to a cluster. */
const ASK_AGAIN_MS = 5_000

/** Before the first event. A peer without a cluster says what it waits for. */
function Start() {
  const [reason, setReason] = useState('')
  const isLost = connection.value === 'lost'
  const ask = () =>
    client.agent().then(
      ({ waitingFor }) => setReason(waitingFor),
      () => isLost && setReason('The peer does not answer.')
    )
  useRead(ask, [isLost], ASK_AGAIN_MS)
  return (
    <main>
      {isLost || reason !== '' ? (
        <div class="empty" role="alert">
          <h1>The cluster is not ready</h1>
          <p>{refusal.value || reason}</p>
          <p class="quiet">This page tries again by itself.</p>
        </div>
      ) : (
        <h1 class="busy">Asking the peer…</h1>
      )}
    </main>
  )
}

// The state is visible in the tab, too.
effect(() => {
  const isGood = summary.value.level === 'good' || summary.value.level === 'busy'
  document.title = `${connection.value === 'live' && !isGood ? '! ' : ''}${pages[route.value.page].title} – Quorate`
})
startEvents()
render(<App />, document.body)
