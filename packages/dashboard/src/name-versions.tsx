/**
 * The dialog that lists the versions which the cluster keeps for an IPNS name, and lets the user switch the name to one
 * of them.
 */

import { type NameVersion, routes } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, messageOf, showNotice } from './dialog.tsx'
import { formatDate, shortCid, shortName } from './format.ts'
import type { NameDialogProps } from './name-dialogs.tsx'
import { may } from './session.ts'
import { useRead } from './use-read.ts'

export function Versions({ name: { label }, onClose }: NameDialogProps) {
  const [versions, setVersions] = useState<readonly NameVersion[]>([])
  const [note, setNote] = useState('Reading the versions…')
  const read = (signal: AbortSignal) =>
    client.versions.list(label, { signal }).then(
      (list) => {
        setVersions(list.versions)
        setNote(list.versions.length === 0 ? 'There are none. Each folder that you publish becomes a version.' : '')
      },
      (failure) => setNote(messageOf(failure))
    )
  useRead(read, [label])
  const switchTo = async (values: FormData): Promise<void> => {
    const to = Number(values.get('version'))
    await client.versions.rollBack(label, { to })
    showNotice(`${label} leads to version ${to}`)
  }
  const choice = may(routes.rollBack) &&
    versions.some(({ isCurrent }) => !isCurrent) && { action: 'Switch', onSubmit: switchTo }
  return (
    <Dialog title={`Versions of ${label}`} {...choice} onClose={onClose}>
      {note !== '' && <p role="status">{note}</p>}
      {versions.map(({ number, cid, publishedAtMs, by, isCurrent }) => (
        <label key={number} class="choice">
          <input type="radio" name="version" value={number} disabled={isCurrent} required />
          <span>
            Version {number} {isCurrent && <b class="badge">Live</b>} <code title={cid}>{shortCid(cid)}</code>
            <small>
              {formatDate(publishedAtMs)}, by <bdi>{shortName(by)}</bdi>
            </small>
          </span>
        </label>
      ))}
    </Dialog>
  )
}
