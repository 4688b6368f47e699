/** The panel with the details of one pin: its copies, its properties, and the actions on it. */

import { type GlobalPinInfo, type Pin, type PinClaim, routes } from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client, contentUrl, linksNeedToken, readContent } from './api.ts'
import { copyText, Dialog, reporting, saveFile, showError, showNotice } from './dialog.tsx'
import { explain, formatDate, shortName } from './format.ts'
import { followCopies, refresh } from './live.ts'
import { Failure } from './parts.tsx'
import { ChangeCopies, copiesWanted } from './pin-copies.tsx'
import { copiesOf, failuresOf } from './pin-pages.ts'
import { Size, useSizes } from './pin-sizes.tsx'
import { go, linkTo, route } from './route.ts'
import { isOperator, may } from './session.ts'
import { CopyState } from './status.tsx'

export function PinDetails({ cid }: { readonly cid: string }) {
  const { search, filter } = route.value
  const [pin, setPin] = useState<Pin | undefined>(undefined)
  const [status, setStatus] = useState<GlobalPinInfo | undefined>(undefined)
  const [claims, setClaims] = useState<readonly PinClaim[]>([])
  const [error, setError] = useState('')
  const [open, setOpen] = useState<'unpin' | 'copies' | undefined>(undefined)
  const read = reporting(setError, async (signal) => {
    const [found, copies] = await Promise.all([client.allocation(cid, { signal }), client.status(cid, { signal })])
    setPin(found.pin)
    setStatus(copies)
    if (isOperator()) setClaims((await client.claims(cid, { signal })).claims)
  })
  useEffect(() => followCopies(read), [cid])

  const retry = async (): Promise<void> => {
    setStatus(await client.recover(cid))
    showNotice('The peers try again now.')
  }
  const unpin = async (): Promise<void> => {
    await client.unpin(cid)
    showNotice('Unpinned')
    go({ page: 'pins', search, filter })
  }
  const isProtected = pin?.protected === true
  const toggleProtection = async (): Promise<void> => {
    setPin(await (isProtected ? client.unprotect(cid) : client.protect(cid)))
    showNotice(isProtected ? 'The pin can be removed again.' : 'The pin is protected against removal.')
    refresh()
  }
  const download = async (): Promise<void> => saveFile(pin?.name || cid, await readContent(cid))
  const copies = copiesOf(status).toSorted((a, b) => a.peername.localeCompare(b.peername, 'en', { numeric: true }))
  const title = pin === undefined || pin.name === '' ? 'No name' : shortName(pin.name)
  return (
    <aside class="details" aria-labelledby="pin-title">
      <header>
        <h2 id="pin-title" title={pin?.name}>
          {title}
        </h2>
        <a class="button" href={linkTo({ page: 'pins', search, filter })} aria-label="Close the pin">
          Close
        </a>
      </header>
      <div class="cid">
        <code>{cid}</code>
        <button type="button" aria-label="Copy the CID" onClick={() => void copyText(cid, 'CID')}>
          Copy
        </button>
      </div>
      <Failure error={error} />
      <div class="actions">
        {linksNeedToken() ? (
          <button type="button" class="primary" onClick={() => void download().catch(showError)}>
            Download
          </button>
        ) : (
          <a class="button primary" href={contentUrl(cid)} target="_blank" rel="noreferrer">
            Open
          </a>
        )}
        <button type="button" onClick={() => void copyText(contentUrl(cid), 'Link')}>
          Copy link
        </button>
        {failuresOf(status).length > 0 && may(routes.recover) && (
          <button type="button" onClick={() => void retry().catch(showError)}>
            Retry
          </button>
        )}
        {pin !== undefined && may(routes.pinMany) && (
          <button type="button" onClick={() => setOpen('copies')}>
            Change copies
          </button>
        )}
        {pin !== undefined && may(isProtected ? routes.unprotect : routes.protect) && (
          <button type="button" onClick={() => void toggleProtection().catch(showError)}>
            {isProtected ? 'Unprotect' : 'Protect'}
          </button>
        )}
        {may(routes.unpinIpfs) && (
          <button type="button" class="danger" disabled={isProtected} onClick={() => setOpen('unpin')}>
            Unpin
          </button>
        )}
      </div>
      <h3>Copies</h3>
      {status === undefined && error === '' && <p class="quiet">Asking the peers…</p>}
      <ul class="copy-list">
        {copies.map((copy) => (
          <li key={copy.peer}>
            <span class="name" title={copy.peer}>
              {copy.peername || copy.peer}
            </span>
            <CopyState {...copy} />
            {copy.error !== '' && <p>{explain(copy.error)}</p>}
            {copy.next !== '' && <p class="quiet">{explain(copy.next)}</p>}
            {copy.attemptCount > 0 && (
              <p class="quiet">{copy.attemptCount === 1 ? '1 attempt' : `${copy.attemptCount} attempts`} so far</p>
            )}
          </li>
        ))}
      </ul>
      {pin !== undefined && <Facts pin={pin} claims={claims} />}
      {open === 'copies' && pin !== undefined && (
        <ChangeCopies pin={pin} claims={claims} onClose={() => setOpen(undefined)} />
      )}
      {open === 'unpin' && (
        <Dialog
          title="Unpin this content?"
          action="Unpin"
          isDangerous
          onSubmit={unpin}
          onClose={() => setOpen(undefined)}
        >
          <p>
            The cluster no longer keeps <strong class="name">{title}</strong>. The pin goes to the trash. Unless the
            cluster keeps removed content, the peers delete their copies with the next garbage collection.
          </p>
        </Dialog>
      )}
    </aside>
  )
}

function Facts({ pin, claims }: { readonly pin: Pin; readonly claims: readonly PinClaim[] }) {
  const owners = new Set(
    claims.filter(({ holder }) => holder === 'owner' || holder === 'owner-series').map(({ id }) => id)
  )
  const sizes = useSizes([pin])
  const facts: readonly (readonly [string, string])[] = [
    ...(owners.size > 0 ? [['Owners', [...owners].join(', ')] as const] : []),
    ['Copies wanted', copiesWanted(pin)],
    ['Mode', pin.mode],
    ...(pin.protected === true ? [['Protected', 'yes'] as const] : []),
    ['Added', formatDate(pin.timestampMs)],
    ['Expires', pin.expireAtMs === undefined ? 'never' : formatDate(pin.expireAtMs)],
    ...Object.entries(pin.metadata)
  ]
  return (
    <>
      <h3>Properties</h3>
      <dl>
        <div>
          <dt>Size</dt>
          <dd>
            <Size sized={sizes.get(pin.cid)} />
          </dd>
        </div>
        {facts.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </>
  )
}
