/** The dialog that shares a file or folder, and the list of what is shared. */

import { sha256 } from '@noble/hashes/sha2.js'
import { formatBytes } from '@quorate/base/format-bytes'
import { createShare, deleteShare, listShares, type Owner, routes, type Share } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from '../api.ts'
import { copyPublicLink, publicLink, whyNoLinks } from '../content-actions.tsx'
import { copyText, Dialog, DialogButton, showNotice } from '../dialog.tsx'
import { formatDate, shortName } from '../format.ts'
import { changes } from '../live.ts'
import { EmptyList, Failure, NotLoaded } from '../parts.tsx'
import { Size, useSizes } from '../pin-sizes.tsx'
import { isOperator, may } from '../session.ts'
import { useLoaded, useRead } from '../use-read.ts'
import { type Item, linkToVersion, nameOf } from './tree.ts'

const DAY_MS = 86_400_000
/** How long a share lasts, in days. With 0, which needs a public tree, the link has the CID of the content instead. */
const periods = {
  'Until I stop sharing': Infinity,
  'For 1 day': 1,
  'For 7 days': 7,
  'For 30 days': 30,
  'While the content is stored': 0
}
const NO_RECALL = 'Copies that people have saved cannot be taken back.'
const NEEDS_SHARE = 'These files are private, so a link needs a share. Your token may not create one.'
const ASK_AGAIN_MS = 30_000
const PAGE_ROWS = 100

/** A file may be named after its CID, which a recipient must not learn. */
const fileNameIn = ({ path, cid }: Pick<Share, 'path' | 'cid'>): string =>
  path.endsWith('/') || nameOf(path) === cid ? '' : nameOf(path)

export function ShareDialog({ item: { treePath, name, entry } }: { readonly item: Item }) {
  const [days, setDays] = useState(may(routes.pinIpfs) ? Infinity : 0)
  const [link, setLink] = useState('')
  const [owner, setOwner] = useState<Owner | undefined>(undefined)
  useRead(async (signal) => isOperator() || setOwner(await client.ownOwner({ signal })), [])
  const [tree] = useLoaded((signal) => client.files.status({ signal }), [])
  const isPublic = tree?.isPublic === true
  const isFolder = entry.type === 'directory'
  const path = treePath + (isFolder ? '/' : '')
  const title = treePath === '' ? 'Share all your files?' : `Share ${shortName(name)}`
  const create = async (_: FormData, signal: AbortSignal): Promise<string> => {
    const expireAtMs = days === Infinity ? undefined : Date.now() + days * DAY_MS
    // The share gets the same number of copies as the tree.
    const { replicationFactorMin, replicationFactorMax, isPublic } = await client.files.status({ signal })
    if (days === 0 && !isPublic) throw new Error(NEEDS_SHARE)
    const options = { replicationFactorMin, replicationFactorMax, expireAtMs, sha256, signal }
    const share = days > 0 ? await createShare(client, { cid: entry.cid, path }, options) : undefined
    setLink(publicLink(share?.id ?? entry.cid, fileNameIn({ path, cid: entry.cid })))
    return 'stay'
  }
  const obstacle = whyNoLinks() || (tree !== undefined && !isPublic && !may(routes.pinIpfs) ? NEEDS_SHARE : '')
  if (obstacle !== '')
    return (
      <Dialog title={title}>
        <Failure error={obstacle} />
      </Dialog>
    )
  if (link !== '')
    return (
      <Dialog title="The link is ready" action="Copy link" isDone onSubmit={() => copyText(link, 'Link')}>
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
    <Dialog title={title} action="Create link" isDangerous={treePath === ''} onSubmit={create}>
      {treePath === '' ? (
        <label class="choice failure">
          <input type="checkbox" required />I understand that anybody with this link can read every file in every one of
          my folders.
        </label>
      ) : (
        <p>
          Anybody with the link can read{' '}
          <strong class="name">{isFolder ? `everything in ${shortName(name)}` : 'this file'}</strong>, and none of your
          other files.
        </p>
      )}
      {may(routes.pinIpfs) && (
        <label>
          The link works
          <select onChange={({ currentTarget }) => setDays(Number(currentTarget.value))}>
            {Object.entries(periods)
              .filter(([, value]) => value > 0 || isPublic)
              .map(([label, value]) => (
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
        <p class="failure">
          This link takes no storage, but you cannot turn it off. It stops working some time after the content is
          changed or deleted.
        </p>
      )}
      <p>
        {NO_RECALL}
        {isPublic && ' These files are public, so anybody who knows their CIDs can also read them without the link.'}
      </p>
    </Dialog>
  )
}

function StopDialog({ pin, path }: Share) {
  const stop = (_: FormData, signal: AbortSignal): Promise<void> =>
    deleteShare(client, pin, { signal }).then(() => showNotice('The link is turned off.'))
  const title = `Stop sharing ${shortName(nameOf(path))}?`
  return (
    <Dialog title={title} action="Stop sharing" isDangerous onSubmit={stop}>
      <p>The link stops working at once, and the storage of the share is freed.</p>
      <p>
        Your files do not change. If you have changed or deleted this since, the share may be the last copy of the old
        version.
      </p>
      <p class="failure">{NO_RECALL}</p>
    </Dialog>
  )
}

export function Shares() {
  const [limit, setLimit] = useState(PAGE_ROWS)
  const read = (signal: AbortSignal) => Array.fromAsync(listShares(client, { signal }))
  const [shares, error] = useLoaded(read, [changes.value], ASK_AGAIN_MS)
  const shown = (shares ?? []).toSorted((a, b) => b.createdAtMs - a.createdAtMs).slice(0, limit)
  const sizes = useSizes(shown.map(({ pin }) => ({ cid: pin, mode: 'recursive' })))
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
            const { id, path, createdAtMs, expireAtMs } = share
            const name = path === '/' ? 'All files' : shortName(path)
            return (
              <li key={id}>
                <div>
                  <a href={linkToVersion(share)}>{name}</a>
                  <p class="quiet">
                    Version of {formatDate(createdAtMs)} · <Size sized={sizes.get(share.pin)} />
                    {expireAtMs !== undefined && ` · Works until ${formatDate(expireAtMs)}`}
                  </p>
                </div>
                <button
                  type="button"
                  aria-label={`Copy link to ${name}`}
                  onClick={() => copyPublicLink(id, fileNameIn(share))}
                >
                  Copy link
                </button>
                {may(routes.unpinIpfs) && (
                  <DialogButton aria-label={`Stop sharing ${name}`} opens={<StopDialog {...share} />}>
                    Stop sharing
                  </DialogButton>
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
