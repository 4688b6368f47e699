/** The page on which an admin blocks content by adding it to the list of denied content, or allows it again. */

import type { Denial } from '@quorate/client'
import { client } from './api.ts'
import { Dialog, DialogButton, showNotice, textOf } from './dialog.tsx'
import { type Column, Directory } from './directory.tsx'
import { formatAgo, shortCid, shortName } from './format.ts'
import { Field } from './parts.tsx'

const columns: readonly Column<Denial>[] = [
  {
    title: 'Since',
    cell: ({ deniedAtMs }) => formatAgo(deniedAtMs),
    compare: (a, b) => b.deniedAtMs - a.deniedAtMs
  },
  {
    title: 'CID',
    cell: ({ cid, path, variants = [] }) =>
      [cid, ...variants].map((one) => (
        <div key={one}>
          <code title={`${one} ${path}`}>{shortCid(one)}</code>
        </div>
      ))
  },
  { title: 'State', cell: ({ erased }) => (erased ? 'Erased' : 'Denied') },
  { title: 'Reason', cell: ({ reason }) => <bdi>{shortName(reason)}</bdi> },
  { title: 'By', cell: ({ by }) => <bdi>{shortName(by)}</bdi> }
]

export function Denials() {
  return (
    <Directory
      title="Denials"
      introduction="No peer serves or accepts denied content. It stays on the disks until you run quorate-ctl erase."
      list={(signal) => client.denials.list({ signal })}
      keyOf={({ cid }) => cid}
      textOf={({ cid, variants = [], path, reason, by }) => [cid, ...variants, path, reason, by].join(' ')}
      columns={columns}
      actions={(denial) => (
        <DialogButton aria-label={`Allow ${denial.cid}`} opens={<AllowContent {...denial} />}>
          Allow
        </DialogButton>
      )}
    >
      <DialogButton class="primary" opens={<DenyContent />}>
        Deny content
      </DialogButton>
    </Directory>
  )
}

function DenyContent() {
  const add = async (values: FormData): Promise<void> => {
    const { variantsError } = await client.denials.add(textOf(values, 'content'), textOf(values, 'reason'))
    const warning = variantsError
      ? ` Its other CIDs could not be computed, and may still be served: ${variantsError}.`
      : ''
    showNotice(`The content is denied.${warning}`, warning !== '')
  }
  return (
    <Dialog title="Deny content" action="Deny" isDangerous onSubmit={add}>
      <Field
        label="CID, path or URL"
        hint="such as https://example.org/photo.jpg, or the link of a share"
        name="content"
        required
        spellcheck={false}
      />
      <Field label="Reason" hint="only admins see it" name="reason" required />
    </Dialog>
  )
}

const AllowContent = ({ cid, erased }: Denial) => (
  <Dialog title="Allow this again?" action="Allow" onSubmit={() => client.denials.remove(cid)}>
    <p>
      <strong class="name">{cid}</strong>{' '}
      {erased ? 'can be added again. Peers that have not erased it yet keep it.' : 'is served again.'}
    </p>
  </Dialog>
)
