/** The deleted and overwritten files of the tree, or the earlier versions of one path. They can be restored here. */

import { type RemovedFile, routes, type TreeStatus } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from '../api.ts'
import { Dialog, DialogButton, showNotice } from '../dialog.tsx'
import { counted, formatDate, formatPeriod, shortName } from '../format.ts'
import { changes } from '../live.ts'
import { newestRemoved } from '../newest-removed.ts'
import { EmptyList, Field, NotLoaded } from '../parts.tsx'
import { go, linkTo, route } from '../route.ts'
import { may } from '../session.ts'
import { useLoaded } from '../use-read.ts'
import { find, linkToVersion, nameOf } from './tree.ts'

interface RemovedProps {
  readonly status: TreeStatus | undefined
  /** If set, only the versions at or below this path are shown. */
  readonly of: string | undefined
}

function ruleOf({ keepMs, givesWay }: TreeStatus): string {
  if (keepMs === 0) return 'Deleted and replaced files are not kept here. An admin can change that.'
  return givesWay
    ? `Deleted and replaced files are kept for ${formatPeriod(keepMs)}. The oldest go earlier if the space is needed.`
    : `Deleted and replaced files are kept for at least ${formatPeriod(keepMs)}, and use storage until then.`
}

export function RemovedFiles({ status, of }: RemovedProps) {
  const [typed, setTyped] = useState('')
  const [path, search] = typed.startsWith('/') ? [typed, ''] : [of ?? '/', typed.trim()]
  const read = (signal: AbortSignal) =>
    newestRemoved(client.files.removed(path, { search: search || undefined, signal }))
  const [listing, error] = useLoaded(read, [typed, status?.revision, changes.value])
  const purgeButton = (at: string, label: string, isInRow = false) =>
    may(routes.filesPurge) && (
      <DialogButton
        class="danger"
        aria-label={isInRow ? `${label} ${shortName(at)}` : undefined}
        opens={<PurgeDialog path={at} />}
      >
        {label}
      </DialogButton>
    )
  const { rows = [], count = 0 } = listing ?? {}
  return (
    <>
      <div class="heading">
        <h1 class="name">
          {of === undefined ? 'Deleted and replaced' : `Earlier versions of ${shortName(nameOf(of))}`}
        </h1>
        <div class="actions">
          {of === undefined ? (
            <input
              type="search"
              aria-label="Search by name or path"
              placeholder="Name or /path"
              onChange={({ currentTarget }) => setTyped(currentTarget.value)}
            />
          ) : (
            <a class="button" href={linkTo({ page: 'files', path: of })}>
              Current version
            </a>
          )}
          {count > 0 && search === '' && may(routes.filesRestore) && (
            <DialogButton opens={<RestoreAllDialog path={path} />}>Undo changes</DialogButton>
          )}
          {count > 0 && search === '' && purgeButton(path, 'Delete all permanently')}
        </div>
      </div>
      {status !== undefined && <p class="quiet">{ruleOf(status)}</p>}
      {error !== '' || listing === undefined ? (
        <NotLoaded what="deleted files" error={error} />
      ) : count === 0 ? (
        <EmptyList what={of === undefined ? 'deleted files' : 'earlier versions'} text="" />
      ) : (
        <ul class="versions" aria-label="Versions">
          {rows.map((file) => (
            <li key={`${file.removedAtMs} ${file.path}`}>
              <div>
                <a href={linkToVersion(file)}>{shortName(file.path)}</a>
                <p class="quiet">
                  As it was until {formatDate(file.removedAtMs)} · Kept until {formatDate(file.untilMs)}
                  {file.givesWay && ' at most'}
                  {file.isCutOff && ' · Not all of its deleted files are listed. Search for a /path in it'}
                </p>
              </div>
              <RestoreButton {...file} />
              {of === undefined && purgeButton(file.path, 'Delete permanently', true)}
            </li>
          ))}
        </ul>
      )}
      {count > rows.length && (
        <p class="count quiet">
          The newest {rows.length} of {counted(count, 'file')}
        </p>
      )}
    </>
  )
}

const NAMED_PLACES = 3
const AREAS = { tree: 'current files', past: 'deleted files', share: 'a share' } as const

function PurgeDialog({ path }: { readonly path: string }) {
  const purge = async (_: FormData, signal: AbortSignal): Promise<void> => {
    const { purged, elsewhere, isCutOff } = await client.files.purge(path, { signal })
    const places = elsewhere.slice(0, NAMED_PLACES).map(({ where, path }) => `${shortName(path)} (${AREAS[where]})`)
    const more = isCutOff || elsewhere.length > NAMED_PLACES ? ' The same content may be in further places.' : ''
    const rest = places.length === 0 ? '' : ` The same content is still at ${places.join(', ')}.`
    showNotice(`${counted(purged, 'version')} deleted.${rest}${more}`, rest !== '')
  }
  return (
    <Dialog title="Delete permanently?" action="Delete" isDangerous onSubmit={purge}>
      <p class="name">
        This deletes <strong>all</strong> deleted and earlier versions{' '}
        {path === '/' ? 'of all files' : `of ${shortName(path)}, and of anything in it`}. They cannot be restored
        afterwards. Current files and shares stay.
      </p>
    </Dialog>
  )
}

function RestoreAllDialog({ path }: { readonly path: string }) {
  const restore = async (values: FormData, signal: AbortSignal): Promise<void> => {
    const [since, force] = [String(values.get('since')), values.has('force')]
    if (force && since === '') throw new Error('To undo replacements, choose a time.')
    const options = { sinceMs: since === '' ? 1 : Date.parse(since), force, signal }
    const { entries } = await client.files.restore(String(values.get('folder')), options)
    const { restoredCount = 1, skippedCount = 0, skipped = [] } = entries ?? {}
    const rest = ` ${counted(skippedCount, 'item')} left unchanged, such as ${shortName(skipped[0] ?? '')}.`
    showNotice(`${counted(restoredCount, 'item')} restored.${skippedCount > 0 ? rest : ''}`, skippedCount > 0)
  }
  return (
    <Dialog title="Bring back deleted files" action="Restore" onSubmit={restore}>
      <Field
        label="Folder or file"
        name="folder"
        required
        autocapitalize="none"
        spellcheck={false}
        defaultValue={path}
      />
      <Field label="Deleted since" hint="optional" name="since" type="datetime-local" />
      <label class="choice">
        <input type="checkbox" name="force" /> Also give replaced files the version that they had at that time
      </label>
    </Dialog>
  )
}

type Version = Pick<RemovedFile, 'path' | 'removedAtMs'>

export const RestoreButton = (version: Version) =>
  may(routes.filesRestore) && (
    <DialogButton aria-label={`Restore ${shortName(version.path)}`} opens={<RestoreDialog {...version} />}>
      Restore
    </DialogButton>
  )

function RestoreDialog({ path, removedAtMs }: Version) {
  const read = async (signal: AbortSignal) => {
    const [entry, { keepMs, givesWay }] = await Promise.all([find(path, signal), client.files.status({ signal })])
    return { isTaken: entry !== undefined, isKept: keepMs > 0, givesWay }
  }
  const [present] = useLoaded(
    (signal) => read(signal).catch(() => ({ isTaken: false, isKept: false, givesWay: false })),
    []
  )
  if (present === undefined) return null
  const restore = async (values: FormData, signal: AbortSignal): Promise<void> => {
    const to = String(values.get('to'))
    // The user has been warned only about what is at the original path.
    await client.files.restore(path, { removedAtMs, to, force: present.isTaken && to === path, signal })
    showNotice(`${shortName(to)} restored`)
    if (route.value.filter !== 'removed') go({ page: 'files', path: to })
  }
  return (
    <Dialog title={`Restore ${shortName(nameOf(path))}`} action="Restore" onSubmit={restore}>
      <Field label="Restore as" name="to" required autocapitalize="none" spellcheck={false} defaultValue={path} />
      {present.isTaken && (
        <p class={present.isKept ? '' : 'failure'}>
          This replaces the current version, which {present.isKept ? 'becomes an earlier version' : 'is then lost'}
          {present.givesWay && ' if there is room'}. To have both, change the name.
        </p>
      )}
    </Dialog>
  )
}
