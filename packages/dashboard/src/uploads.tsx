/** Uploads each file or folder as one pin, as a version of an IPNS name or into the tree, and shows the progress. */

import { signal } from '@preact/signals'
import { formatBytes } from '@quorate/base/format-bytes'
import { isSecret } from '@quorate/base/secret-names'
import { type AddSource, describeShortfall, missedMinimum, routes } from '@quorate/client'
import { client, uploadClient } from './api.ts'
import { copyPublicLink } from './content-actions.tsx'
import { messageOf, showNotice } from './dialog.tsx'
import type { Choice, uploadToTree } from './files/upload.ts'
import { shortCid, shortName } from './format.ts'
import { refresh } from './live.ts'
import { asSentence } from './parts.tsx'
import { linkTo } from './route.ts'
import { may } from './session.ts'
import { Mark } from './status.tsx'

/** Without a site or a folder, an upload becomes an ordinary pin. */
interface Destination {
  /** The label of the IPNS name to publish the upload under. */
  readonly site?: string | undefined
  /** The folder of the tree to put the upload into, with a slash at its end. */
  readonly folder?: string | undefined
  readonly choice?: Choice | undefined
  /** The files and folders that the browser cannot read. */
  readonly unread?: readonly string[] | undefined
  /** The number of hidden files that were left out. */
  readonly hidden?: number
}

interface Upload extends Destination {
  readonly id: number
  readonly name: string
  readonly sources: readonly AddSource[]
  /** What the user can do, if the upload has stopped because its name is taken. */
  readonly choices?: readonly Choice[]
  readonly hidden: number
  /** The version number. Set once the name points to this upload. */
  readonly version?: number | undefined
  /** The numbers of the versions that this one has displaced. */
  readonly dropped?: string | undefined
  readonly bytes: number
  readonly sentBytes: number
  readonly cid: string
  readonly error: string
  /** Set if the content has fewer copies than it should, or if files were skipped. */
  readonly warning?: string
  readonly controller: AbortController
}

/** The Files page supplies this function, so that its code is not part of the first load. */
export const treeUploader = Promise.withResolvers<typeof uploadToTree>()

/** The Files page records what the peer has last said about the tree. */
export const tree = { isPrivate: false }

const uploads = signal<readonly Upload[]>([])
let lastId = 0
let queue = Promise.resolve()

const isFinished = ({ cid, error }: Upload): boolean => cid !== '' || error !== ''
addEventListener('beforeunload', (event) => uploads.value.every(isFinished) || event.preventDefault())

const change = (id: number, values: Partial<Upload>): void => {
  uploads.value = uploads.value.map((upload) => (upload.id === id ? { ...upload, ...values } : upload))
}

/**
 * True for hidden files and everything in hidden folders. As in `quorate-ctl add -r`, they are left out of a pin and
 * of a site, because `.git` and `.env` must not become public. A private tree keeps them, as it does for `sync`.
 */
const isHidden = ({ path }: AddSource): boolean => path.includes('/.')

function describeUnread(entries: readonly string[]): string {
  const named = [...new Set(entries)].slice(0, 5).map(shortName)
  const more = entries.length > named.length ? `, and ${entries.length - named.length} more` : ''
  return `The browser cannot read ${named.join(', ')}${more}.`
}

/** Adds an upload to the queue. Uploads run one at a time. */
export function enqueue(name: string, all: readonly AddSource[], destination: Destination): void {
  const { site, folder, unread = [] } = destination
  // A site that lacks files must not replace one that works.
  if (unread.length > 0 && (site !== undefined || all.length === 0)) {
    showNotice(`${shortName(name) || 'It'} is not added. ${describeUnread(unread)}`, true)
    return
  }
  const isPrivate = folder !== undefined && site === undefined && tree.isPrivate
  const sources = isPrivate ? all : all.filter((source) => !isHidden(source))
  const secret = isPrivate ? undefined : sources.find(({ path }) => path.split('/').some(isSecret))
  if (secret !== undefined) {
    showNotice(`Nothing is added, because ${shortName(secret.path)} may be a secret, and would be public.`, true)
    return
  }
  const filesOf = (some: readonly AddSource[]) =>
    some.map(({ content }) => content).filter((file) => file instanceof Blob)
  const files = filesOf(sources)
  const hidden = destination.hidden ?? filesOf(all).length - files.length
  // Reject an empty folder, so that a failed build does not replace the site.
  if ((site !== undefined || hidden > 0) && files.length === 0) {
    showNotice(`${shortName(name)} is not added, because it has ${hidden === 0 ? 'no' : 'only hidden'} files.`, true)
    return
  }
  const bytes = files.reduce((sum, { size }) => sum + size, 0)
  const controller = new AbortController()
  const upload = {
    ...destination,
    id: ++lastId,
    name,
    sources,
    hidden,
    bytes,
    sentBytes: 0,
    cid: '',
    error: '',
    controller
  }
  uploads.value = [...uploads.value, upload]
  queue = queue.then(() => send(upload))
}

async function send({ id, name, sources, site, folder, choice, controller: { signal } }: Upload): Promise<void> {
  if (signal.aborted) return
  try {
    const onProgress = (sentBytes: number): void => change(id, { sentBytes })
    if (folder !== undefined) {
      const upload = await treeUploader.promise
      return change(id, await upload({ folder, name, sources, choice, signal, onProgress }))
    }
    const sender = uploadClient(onProgress)
    // Do not stream the response. It then arrives in one piece at the end, with an HTTP status that reflects any error.
    const options = { cidVersion: 1, streamChannels: false } as const
    const entries =
      site === undefined
        ? sender.add(sources, { ...options, autoName: true, allowFewerCopies: true }, { signal })
        : sender.versions.upload(site, sources, options, { signal })
    let cid = ''
    for await (const entry of entries) {
      cid = entry.cid ?? cid
      const failure = site === undefined ? missedMinimum(entry) : undefined
      if (failure !== undefined) throw new Error(failure)
      if (entry.shortfall !== undefined) change(id, { warning: describeShortfall(entry.shortfall) })
    }
    if (site === undefined) return change(id, { cid })
    const before = await client.versions.list(site, { signal })
    const { versions } = await client.versions.publish(site, cid, { signal })
    const find = (cid: string) => versions.find((version) => version.cid === cid)
    const dropped = before.versions.flatMap((old) => (find(old.cid) ? [] : old.number)).join(', ')
    change(id, { cid, version: find(cid)?.number, dropped })
  } catch (error) {
    if (!signal.aborted) change(id, { error: messageOf(error) })
  } finally {
    refresh()
  }
}

export function Uploads() {
  if (uploads.value.length === 0) return null
  const isDone = uploads.value.every(isFinished)
  return (
    <section class="uploads" aria-labelledby="uploads">
      <header>
        <h2 id="uploads">
          {!isDone
            ? 'Adding'
            : uploads.value.some(({ error, unread }) => error || unread?.length)
              ? 'Not all added'
              : 'Added'}
        </h2>
        {isDone && (
          <button type="button" onClick={() => (uploads.value = [])}>
            Close
          </button>
        )}
      </header>
      <ul>
        {uploads.value.map((upload) => (
          <UploadLine key={upload.id} {...upload} />
        ))}
      </ul>
    </section>
  )
}

function UploadLine(upload: Upload) {
  const { id, name, site, folder, choices, hidden, version, bytes, sentBytes, cid, error, warning, controller } = upload
  const { unread = [], dropped } = upload
  const cancel = (): void => {
    controller.abort()
    uploads.value = uploads.value.filter((upload) => upload.id !== id)
  }
  const repeat = (choice: Choice | undefined): void => {
    cancel()
    enqueue(name, upload.sources, { site, folder: choice?.folder ?? folder, choice, unread, hidden })
  }
  const leftOut = unread.length > 0 && <p class="failure">Not everything is included. {describeUnread(unread)}</p>
  const place =
    folder === undefined ? ({ page: 'pins', cid } as const) : ({ page: 'files', path: folder + name } as const)
  if (error !== '')
    return (
      <li>
        <Mark tone="warning" />
        <div>
          <p class="name">{shortName(name)}</p>
          <p class="failure">{asSentence(error)}</p>
          {leftOut}
          <div class="actions">
            {(choices ?? [undefined]).map((choice) => (
              <button
                key={choice?.label}
                type="button"
                class={choice?.replaces && 'danger'}
                onClick={() => repeat(choice)}
              >
                {choice?.label ?? 'Try again'}
              </button>
            ))}
          </div>
        </div>
      </li>
    )
  if (cid !== '')
    return (
      <li>
        <Mark tone={warning || leftOut ? 'warning' : 'good'} />
        <div>
          <p class="name">{may(routes.search) ? <a href={linkTo(place)}>{shortName(name)}</a> : shortName(name)}</p>
          <p class="quiet">
            {folder === undefined ? <code>{shortCid(cid)}</code> : `In ${shortName(`Files${folder.slice(0, -1)}`)}`}
          </p>
          {version !== undefined && (
            <p>
              Published as version {version} of {site}
              {dropped && `. Dropped version ${dropped}, see Versions`}
            </p>
          )}
          {hidden > 0 && <p class="quiet">Without {hidden === 1 ? '1 hidden file' : `${hidden} hidden files`}</p>}
          {warning && <p class="failure">{asSentence(warning)}</p>}
          {leftOut}
        </div>
        {folder === undefined && (
          <button type="button" onClick={() => copyPublicLink(cid)}>
            Copy link
          </button>
        )}
      </li>
    )
  const percent = bytes === 0 ? 0 : Math.min(100, Math.round((100 * sentBytes) / bytes))
  return (
    <li>
      <Mark tone="busy" />
      <div>
        <p class="name">{shortName(name)}</p>
        <progress max="100" value={percent} aria-label={`Upload of ${shortName(name)}`} />
        <p class="quiet">
          {sentBytes === 0
            ? formatBytes(bytes)
            : percent < 100
              ? `${percent} % of ${formatBytes(bytes)}`
              : 'Making the copies…'}
        </p>
      </div>
      <button type="button" onClick={cancel}>
        Cancel
      </button>
    </li>
  )
}
