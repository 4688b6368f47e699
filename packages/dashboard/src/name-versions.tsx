/**
 * The dialog that lists the versions which the cluster keeps for an IPNS name, and lets the user switch the name to one
 * of them.
 */

import { type ClusterName, type NameVersion, routes } from '@quorate/client'
import { client } from './api.ts'
import { Dialog, showNotice } from './dialog.tsx'
import { formatDate, shortCid, shortName } from './format.ts'
import { may } from './session.ts'
import { useLoaded } from './use-read.ts'

export function Versions({ label }: ClusterName) {
  const [list, error] = useLoaded((signal) => client.versions.list(label, { signal }), [label])
  const versions: (Omit<NameVersion, 'isCurrent'> & { isCurrent?: boolean; keptUntilMs?: number })[] = list
    ? [...list.versions, ...list.dropped]
    : []
  const note = list ? 'There are none. Each folder that you publish becomes a version.' : 'Reading the versions…'
  const switchTo = async (values: FormData): Promise<void> => {
    const to = Number(values.get('version'))
    await client.versions.rollBack(label, { to })
    showNotice(`${label} leads to version ${to}`)
  }
  const choice = may(routes.rollBack) &&
    versions.some(({ isCurrent }) => !isCurrent) && { action: 'Switch', onSubmit: switchTo }
  return (
    <Dialog title={`Versions of ${label}`} {...choice}>
      {versions.length === 0 && <p role="status">{error || note}</p>}
      {versions.map(({ number, cid, publishedAtMs, by, isCurrent = false, keptUntilMs }) => (
        <label key={number} class="choice">
          <input type="radio" name="version" value={number} disabled={isCurrent} required />
          <span>
            Version {number} {isCurrent && <b class="badge">Live</b>} <code title={cid}>{shortCid(cid)}</code>
            <small>
              {formatDate(publishedAtMs)}, by <bdi>{shortName(by)}</bdi>
              {keptUntilMs && `. Dropped, and kept until ${formatDate(keptUntilMs)}`}
            </small>
          </span>
        </label>
      ))}
    </Dialog>
  )
}
