/** The panel with the details of one pin: its copies, its properties, and the actions on it. */

import { type ContentEntry, type GlobalPinInfo, isPrivate, type Pin, type PinClaim, routes } from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client, gatewayLink } from './api.ts'
import { CopyLinkButton, DownloadButton } from './content-actions.tsx'
import { copyText, Dialog, reporting, showError, showNotice } from './dialog.tsx'
import { explain, formatDate, shortName } from './format.ts'
import { followCopies, refresh } from './live.ts'
import { Failure } from './parts.tsx'
import { changePin, removePin } from './pin-changes.ts'
import { ChangeCopies, ClaimNote, copiesWanted, type Factors, PublishPin, RenamePin } from './pin-dialogs.tsx'
import { copiesOf, failuresOf, isInternal } from './pin-pages.ts'
import { Size, useSizes } from './pin-sizes.tsx'
import { Preview } from './preview.tsx'
import { go, linkTo, route } from './route.ts'
import { isOperator, may } from './session.ts'
import { CopyState } from './status.tsx'

export function PinDetails({ cid }: { readonly cid: string }) {
  const list = { ...route.value, cid: '' }
  const [pin, setPin] = useState<Pin | undefined>(undefined)
  const [status, setStatus] = useState<GlobalPinInfo | undefined>(undefined)
  const [claims, setClaims] = useState<readonly PinClaim[]>([])
  const [error, setError] = useState('')
  const [open, setOpen] = useState<'unpin' | 'copies' | 'name' | 'publish' | undefined>(undefined)
  const read = reporting(setError, async (signal) => {
    const [found, copies] = await Promise.all([client.allocation(cid, { signal }), client.status(cid, { signal })])
    setPin(found.pin)
    setStatus(copies)
    if (isOperator()) setClaims((await client.claims(cid, { signal })).claims)
  })
  useEffect(() => followCopies(read), [cid])

  const path = `/ipfs/${cid}`
  const [entry, setEntry] = useState<ContentEntry | undefined>(undefined)
  const [contentError, setContentError] = useState('')
  // Wait for a complete copy, because a request for content that no peer has would only run into a timeout.
  const isStored = Object.values(status?.peerMap ?? {}).some((copy) => ['pinned', 'sharded'].includes(copy.status))
  const describe = reporting(setContentError, async (signal) =>
    setEntry((await client.content.list(path, { limit: 0, signal })).entry)
  )
  useEffect(() => (isStored && entry === undefined ? followCopies(describe) : undefined), [isStored, entry])
  const content = entry && pin && { path, name: pin.name, entry }
  const isOwnPin = pin !== undefined && !isInternal(pin)
  const hasLink = isOwnPin && !isPrivate(pin)
  const atGateway = gatewayLink('ipfs', cid)

  const retry = async (): Promise<void> => {
    setStatus(await client.recover(cid))
    showNotice('The peers try again now.')
  }
  const unpin = async (_: FormData, signal: AbortSignal): Promise<void> => {
    await removePin(cid, signal)
    showNotice('Unpinned')
    go(list)
  }
  const changeCopies = async (factors: Factors, signal: AbortSignal): Promise<void> =>
    showNotice(`Copies wanted: ${copiesWanted(await changePin(cid, factors, signal))}`)
  const isProtected = pin?.protected === true
  const toggleProtection = async (): Promise<void> => {
    setPin(await (isProtected ? client.unprotect(cid) : client.protect(cid)))
    showNotice(isProtected ? 'The pin can be removed again.' : 'The pin is protected against removal.')
    refresh()
  }
  const copies = copiesOf(status).toSorted((a, b) => a.peername.localeCompare(b.peername, 'en', { numeric: true }))
  const title = pin === undefined || pin.name === '' ? 'No name' : shortName(pin.name)
  return (
    <aside class="details" aria-labelledby="pin-title">
      <header>
        <h2 id="pin-title" title={pin?.name}>
          {title}
        </h2>
        <a class="button" href={linkTo(list)} aria-label="Close the pin">
          Close
        </a>
      </header>
      <div class="cid">
        <code>{cid}</code>
        <button type="button" aria-label="Copy the CID" onClick={() => void copyText(cid, 'CID')}>
          Copy
        </button>
      </div>
      {pin !== undefined && !isOwnPin && (
        <p class="banner">
          This is an internal pin. Whoever has a token and knows its CID can read all the files in it.
        </p>
      )}
      <Failure error={error || contentError} />
      <div class="actions">
        {content?.entry.type === 'directory' && (
          <a class="button primary" href={linkTo({ ...route.value, path })}>
            Browse
          </a>
        )}
        {content !== undefined && <DownloadButton content={content} />}
        {content !== undefined && hasLink && <CopyLinkButton content={content} />}
        {content !== undefined && hasLink && atGateway !== undefined && (
          <a class="button" href={atGateway} target="_blank" rel="noreferrer">
            Open
          </a>
        )}
        {isOwnPin && isPrivate(pin) && may(routes.pinMany) && (
          <button type="button" onClick={() => setOpen('publish')}>
            Publish
          </button>
        )}
        {failuresOf(status).length > 0 && may(routes.recover) && (
          <button type="button" onClick={() => void retry().catch(showError)}>
            Retry
          </button>
        )}
        {pin !== undefined && may(routes.pinMany) && (
          <button type="button" onClick={() => setOpen('name')}>
            Rename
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
      {content !== undefined && content.entry.type !== 'directory' && <Preview key={content.name} content={content} />}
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
        <ChangeCopies pin={pin} onChange={changeCopies} onClose={() => setOpen(undefined)}>
          <ClaimNote claims={claims} />
        </ChangeCopies>
      )}
      {open === 'name' && pin !== undefined && (
        <RenamePin pin={pin} onClose={() => setOpen(undefined)}>
          <ClaimNote claims={claims} />
        </RenamePin>
      )}
      {open === 'publish' && pin !== undefined && (
        <PublishPin pin={pin} onClose={() => setOpen(undefined)}>
          <ClaimNote claims={claims} />
        </PublishPin>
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
    ['Access', isPrivate(pin) ? 'private' : 'public'],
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
