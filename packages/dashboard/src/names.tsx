/** The page that lists the cluster's own IPNS names. */

import { type ClusterName, type NameAnnouncement, routes } from '@quorate/client'
import type { ComponentType } from 'preact'
import { client, gatewayLink } from './api.ts'
import { copyText, DialogButton, DialogOutlet } from './dialog.tsx'
import { FileChooser } from './file-input.tsx'
import { formatDate } from './format.ts'
import { changes } from './live.ts'
import { CreateName, ExportKey, ImportKey, PublishName, RemoveName } from './name-dialogs.tsx'
import { Versions } from './name-versions.tsx'
import { EmptyList, NotLoaded } from './parts.tsx'
import { may } from './session.ts'
import { useLoaded } from './use-read.ts'

/** Polling interval for the names. No event reports changes to them. */
const ASK_AGAIN_MS = 5_000

const actions: readonly (readonly [string, ComponentType<ClusterName>, Parameters<typeof may>[0]])[] = [
  ['Publish', PublishName, routes.namePublish],
  ['Versions', Versions, routes.nameVersions],
  ['Export', ExportKey, routes.nameExport],
  ['Remove', RemoveName, routes.nameRemove]
]

const announcementTexts: Readonly<Record<NameAnnouncement['state'], string>> = {
  announced: 'The IPFS network has its record.',
  pending: 'It is not announced yet.',
  failing: 'It cannot be announced.',
  private: 'Only members resolve it, because the IPFS node is private.',
  unknown: 'The leader does not say whether it is announced.'
}

export function Names() {
  const [names, error] = useLoaded((signal) => client.names.list({ signal }), [changes.value], ASK_AGAIN_MS)
  const mayUpload = may(routes.uploadVersion)
  return (
    <main class="names">
      <div class="heading">
        <h1>Names</h1>
        <div class="actions">
          {may(routes.nameImport) && <DialogButton opens={<ImportKey />}>Import a key</DialogButton>}
          {may(routes.nameCreate) && (
            <DialogButton class="primary" opens={<CreateName />}>
              Create a name
            </DialogButton>
          )}
        </div>
      </div>
      {mayUpload && (names?.length ?? 0) > 0 && (
        <p class="quiet">Drop a folder on a name to publish it as the next version.</p>
      )}
      {error !== '' || names === undefined ? (
        <NotLoaded what="names" error={error} />
      ) : names.length === 0 ? (
        <EmptyList what="names" text="An IPNS name is an address that stays the same when its content changes." />
      ) : (
        <ul aria-label="Names">
          {names.map((name) => (
            <li key={name.id} data-site={mayUpload ? name.label : undefined}>
              <h2>{name.label}</h2>
              <Facts name={name} />
              <div class="actions">
                {mayUpload && (
                  <FileChooser label={`Folder for ${name.label}`} isFolder site={name.label}>
                    Upload a folder
                  </FileChooser>
                )}
                <button
                  type="button"
                  aria-label={`Copy address of ${name.label}`}
                  onClick={() => void copyText(`/ipns/${name.name}`, 'Address')}
                >
                  Copy address
                </button>
                {actions
                  .filter(([, , route]) => may(route))
                  .map(([verb, Action]) => (
                    <DialogButton key={verb} aria-label={`${verb} ${name.label}`} opens={<Action {...name} />}>
                      {verb}
                    </DialogButton>
                  ))}
              </div>
            </li>
          ))}
        </ul>
      )}
      <DialogOutlet />
    </main>
  )
}

function Facts({ name: { name, published, announcement, content } }: { readonly name: ClusterName }) {
  const url = published && gatewayLink('ipns', name)
  const address = <code>/ipns/{name}</code>
  return (
    <>
      <p>
        {url === undefined ? (
          address
        ) : (
          <a href={url} target="_blank" rel="noreferrer">
            {address}
          </a>
        )}
      </p>
      <p class="quiet">
        {published === undefined ? (
          'Not published yet'
        ) : (
          <>
            Leads to <code>{published.value}</code> since {formatDate(published.publishedMs)}.
            {announcement && ` ${announcementTexts[announcement.state]}`}
          </>
        )}
      </p>
      {content !== undefined && content.state !== 'kept' && (
        <p class={content.state === 'not-kept' ? 'failure' : 'quiet'}>
          {content.state === 'not-kept' ? 'The cluster does not keep its content' : 'Its content is not confirmed'}:{' '}
          {content.reason}.{content.advice !== '' && ` To repair it, ${content.advice}`}
        </p>
      )}
      {announcement?.error !== undefined && <p class="failure">{announcement.error}</p>}
    </>
  )
}
