/** The Trash page, which lists removed pins and restores them. */

import { type RemovedPin, routes, type TrashSelection } from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, DialogButton, DialogOutlet, reporting, showError, showNotice } from './dialog.tsx'
import { counted, formatAgo, formatDate, shortCid, shortName } from './format.ts'
import { followCopies, refresh } from './live.ts'
import { type Newest, newestRemoved } from './newest-removed.ts'
import { EmptyList, Filters, NotLoaded } from './parts.tsx'
import { linkTo, route } from './route.ts'
import { isOperator, may } from './session.ts'
import { Usage } from './usage.tsx'

const periods: readonly { readonly name: string; readonly label: string; readonly ms?: number }[] = [
  { name: '', label: 'All' },
  { name: 'day', label: 'Last day', ms: 86_400_000 },
  { name: 'hour', label: 'Last hour', ms: 3_600_000 }
]

interface Listing extends Newest<RemovedPin> {
  readonly selection: Partial<TrashSelection>
}

async function readTrash(periodMs: number | undefined, signal: AbortSignal): Promise<Listing> {
  const selection = periodMs === undefined ? { all: true } : { sinceMs: Date.now() - periodMs }
  return { ...(await newestRemoved(client.removedPins({ ...selection, signal }))), selection }
}

async function restore(selection: Partial<TrashSelection>): Promise<void> {
  const counts = { present: 0, collected: 0, unknown: 0, failed: 0 }
  let reason = ''
  for await (const { content, error } of client.restorePins(selection)) {
    counts[error === '' ? content : 'failed']++
    reason ||= error
  }
  const { present, collected, unknown, failed } = counts
  const sentences = [
    `${counted(present + collected + unknown, 'pin')} restored.`,
    collected > 0 ? `The content of ${counted(collected, 'pin')} has been collected, and must be added again.` : '',
    unknown > 0 ? `The content of ${counted(unknown, 'pin')} could not be checked.` : '',
    failed > 0 ? `${counted(failed, 'pin')} could not be restored: ${reason}` : ''
  ]
  showNotice(sentences.filter((sentence) => sentence !== '').join(' '), collected + unknown + failed > 0)
}

/**
 * Permanently deletes all pins in the trash. Owners need this, because content that the trash keeps counts towards
 * their quota.
 */
async function empty(): Promise<void> {
  let count = 0
  for await (const _removed of client.purgePins({ all: true })) count++
  showNotice(`${counted(count, 'pin')} deleted.`)
}

const bringBack = (selection: Partial<TrashSelection>): Promise<void> => restore(selection).finally(refresh)

const RestoreAll = ({ count, selection }: Listing) => (
  <Dialog title={`Restore ${counted(count, 'pin')}?`} action="Restore" onSubmit={() => bringBack(selection)}>
    <p>They come back with their options. Expired pins come back without their expiry.</p>
  </Dialog>
)

const EmptyTrash = () => (
  <Dialog title="Empty the trash?" action="Empty" isDangerous onSubmit={empty}>
    <p>None of the removed pins can be restored afterwards. Their content stops counting for your quota.</p>
  </Dialog>
)

export function Trash() {
  const period = periods.find(({ name }) => name === route.value.filter) ?? periods[0]!
  const [listing, setListing] = useState<Listing | undefined>(undefined)
  const [error, setError] = useState('')
  const read = reporting(setError, (signal) => readTrash(period.ms, signal).then(setListing))
  useEffect(() => followCopies(read), [period])
  return (
    <main class="pins trash">
      <h1 class="hidden">Trash</h1>
      <div class="list">
        <Usage />
        <p class="banner">
          This is the trash of the Pins page. Did you delete something under Files?{' '}
          <a class="button primary" href={linkTo({ page: 'files', filter: 'removed' })}>
            Show deleted files
          </a>
        </p>
        <div class="toolbar">
          <Filters filters={periods} current={period.name} place={{ page: 'trash' }} />
          <div class="actions">
            {!isOperator() && may(routes.purgePins) && (
              <DialogButton class="danger" opens={<EmptyTrash />}>
                Empty the trash
              </DialogButton>
            )}
            {may(routes.restorePins) && (
              <DialogButton disabled={(listing?.count ?? 0) === 0} opens={listing && <RestoreAll {...listing} />}>
                Restore all of these
              </DialogButton>
            )}
          </div>
        </div>
        {error !== '' || listing === undefined ? <NotLoaded what="trash" error={error} /> : <Removed {...listing} />}
      </div>
      <DialogOutlet />
    </main>
  )
}

function Removed({ rows, count }: Listing) {
  if (count === 0)
    return <EmptyList what="removed pins" text="A pin that is removed or expires stays here for at least seven days." />
  return (
    <>
      <div class="scroller">
        <table aria-label="Removed pins">
          <thead>
            <tr>
              <th scope="col">Name</th>
              <th scope="col">CID</th>
              <th scope="col">Removed</th>
              <th scope="col">By</th>
              <th scope="col">
                <span class="hidden">Action</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ pin: { cid, name }, removedAtMs, by }) => (
              <tr key={cid}>
                <td class="name">{name === '' ? <i>No name</i> : shortName(name)}</td>
                <td>
                  <code title={cid}>{shortCid(cid)}</code>
                </td>
                <td class="quiet" title={formatDate(removedAtMs)}>
                  {formatAgo(removedAtMs)}
                </td>
                <td class="name" title={by}>
                  {by}
                </td>
                <td>
                  {may(routes.restorePins) && (
                    <button
                      type="button"
                      aria-label={`Restore ${shortName(name || cid)}`}
                      onClick={() => void bringBack({ cids: [cid] }).catch(showError)}
                    >
                      Restore
                    </button>
                  )}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="count quiet">
        {count > rows.length ? `The newest ${rows.length} of ${counted(count, 'pin')}` : counted(count, 'pin')}
      </p>
    </>
  )
}
