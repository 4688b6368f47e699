/** The dialog that shares a file or folder, and the list of what is shared. */

import { formatBytes } from '@quorate/base/format-bytes'
import { createShare, deleteShare, listShares, type Owner, routes, type Share } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from '../api.ts'
import { copyPublicLink, publicLink, whyNoLinks } from '../content-actions.tsx'
import { copyText, Dialog, reporting, showNotice } from '../dialog.tsx'
import { formatDate, shortName } from '../format.ts'
import { changes } from '../live.ts'
import { EmptyList, Failure, NotLoaded } from '../parts.tsx'
import { Size, useSizes } from '../pin-sizes.tsx'
import { isOperator, may } from '../session.ts'
import { useRead } from '../use-read.ts'
import { closeDialog, dialog, type Item, linkToVersion, nameOf } from './tree.ts'

const DAY_MS = 86_400_000
/** The choices of how long to keep a version, in days. */
const periods = {
  'Until I stop sharing': Infinity,
  'For 1 day': 1,
  'For 7 days': 7,
  'For 30 days': 30,
  'Do not keep it': 0
}
const ASK_AGAIN_MS = 30_000
const PAGE_ROWS = 100

const fileNameIn = (path: string): string => (path.endsWith('/') ? '' : nameOf(path))

export function ShareDialog({ item: { treePath, name, entry } }: { readonly item: Item }) {
  const [days, setDays] = useState(may(routes.pinIpfs) ? Infinity : 0)
  const [isShared, setShared] = useState(false)
  const [owner, setOwner] = useState<Owner | undefined>(undefined)
  useRead(async (signal) => isOperator() || setOwner(await client.ownOwner({ signal })), [])
  const isFolder = entry.type === 'directory'
  const path = treePath + (isFolder ? '/' : '')
  const link = publicLink(entry.cid, fileNameIn(path))
  const title = treePath === '' ? 'Share all your files?' : `Share ${shortName(name)}`
  const create = async (_: FormData, signal: AbortSignal): Promise<string> => {
    const expireAtMs = days === Infinity ? undefined : Date.now() + days * DAY_MS
    if (days > 0) {
      const { replicationFactorMin, replicationFactorMax } = await client.files.status({ signal })
      await createShare(
        client,
        { cid: entry.cid, path },
        { replicationFactorMin, replicationFactorMax, expireAtMs, signal }
      )
    }
    setShared(true)
    return 'stay'
  }
  if (whyNoLinks() !== '')
    return (
      <Dialog title={title} onClose={closeDialog}>
        <Failure error={whyNoLinks()} />
      </Dialog>
    )
  if (isShared)
    return (
      <Dialog
        title="The link is ready"
        action="Copy link"
        onSubmit={() => copyText(link, 'Link')}
        onClose={closeDialog}
      >
        <p class="secret">
          <code>{link}</code>
        </p>
        {days > 0 && <p>You find it again under “Shared”, where you can also stop sharing.</p>}
      </Dialog>
    )
  const free = owner?.quotaBytes
    ? `, of which ${formatBytes(Math.max(0, owner.quotaBytes - owner.bytes))} are free`
    : ''
  return (
    <Dialog title={title} action="Create link" isDangerous={treePath === ''} onSubmit={create} onClose={closeDialog}>
      {treePath === '' ? (
        <label class="choice failure">
          <input type="checkbox" required />I understand that anybody with this link can read every file in every one of
          my folders.
        </label>
      ) : (
        <p>
          Anybody with the link can read <strong>{isFolder ? 'everything in this folder' : 'this file'}</strong>, and
          none of your other files.
        </p>
      )}
      {may(routes.pinIpfs) && (
        <label>
          Keep this version for the link
          <select onChange={({ currentTarget }) => setDays(Number(currentTarget.value))}>
            {Object.entries(periods).map(([label, value]) => (
              <option key={label} value={value}>
                {label}
              </option>
            ))}
          </select>
        </label>
      )}
      {days > 0 ? (
        <p>
          The link keeps showing this version, even if you change or delete it later. That takes about{' '}
          <strong>{formatBytes(entry.size)}</strong> of storage{free}.
        </p>
      ) : (
        <p>The link takes no storage, but stops working some time after this is changed or deleted.</p>
      )}
      <p class="quiet">
        A link cannot be locked. After sharing has ended, it still works while the same content is stored, for example
        in your files.
      </p>
    </Dialog>
  )
}

function StopDialog({ id, path }: Share) {
  const stop = (_: FormData, signal: AbortSignal): Promise<void> =>
    deleteShare(client, id, { signal }).then(() => showNotice('This version is no longer kept for the link.'))
  const title = `Stop sharing ${shortName(nameOf(path))}?`
  return (
    <Dialog title={title} action="Stop sharing" isDangerous onSubmit={stop} onClose={closeDialog}>
      <p>This frees the storage of the share. Your files stay, but a version that only this share has is lost.</p>
      <p class="failure">The link still works while the same content is stored.</p>
      <p>
        To end the link too, delete that content from your files, from “Deleted”, and from other shares and pins. Copies
        that people have saved cannot be taken back.
      </p>
    </Dialog>
  )
}

export function Shares() {
  const [shares, setShares] = useState<readonly Share[] | undefined>(undefined)
  const [error, setError] = useState('')
  const [limit, setLimit] = useState(PAGE_ROWS)
  const read = reporting(setError, (signal) => Array.fromAsync(listShares(client, { signal })).then(setShares))
  useRead(read, [changes.value], ASK_AGAIN_MS)
  const shown = (shares ?? []).toSorted((a, b) => b.createdAtMs - a.createdAtMs).slice(0, limit)
  const sizes = useSizes(shown.map(({ id }) => ({ cid: id, mode: 'recursive' })))
  return (
    <>
      <h1>Shared</h1>
      {error !== '' || shares === undefined ? (
        <NotLoaded what="shares" error={error} />
      ) : shares.length === 0 ? (
        <EmptyList what="shares" text="Choose “Share” on a file or folder to get a link that you can send." />
      ) : (
        <ul class="versions" aria-label="Shares">
          {shown.map((share) => {
            const { id, cid, path, createdAtMs, expireAtMs } = share
            const name = path === '/' ? 'All files' : shortName(path)
            return (
              <li key={id}>
                <div>
                  <a href={linkToVersion(share)}>{name}</a>
                  <p class="quiet">
                    Version of {formatDate(createdAtMs)} · <Size sized={sizes.get(id)} />
                    {expireAtMs !== undefined && ` · Kept until ${formatDate(expireAtMs)}`}
                  </p>
                </div>
                <button
                  type="button"
                  aria-label={`Copy link to ${name}`}
                  onClick={() => copyPublicLink(cid, fileNameIn(path))}
                >
                  Copy link
                </button>
                {may(routes.unpinIpfs) && (
                  <button
                    type="button"
                    aria-label={`Stop sharing ${name}`}
                    onClick={() => (dialog.value = <StopDialog {...share} />)}
                  >
                    Stop sharing
                  </button>
                )}
              </li>
            )
          })}
        </ul>
      )}
      {shares !== undefined && shares.length > limit && (
        <button type="button" onClick={() => setLimit(limit + PAGE_ROWS)}>
          Show older shares
        </button>
      )}
    </>
  )
}
