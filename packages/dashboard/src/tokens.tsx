/** The page on which an admin manages the access tokens. */

import type { AccessRole, AccessToken, CreatedAccessToken } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, DialogButton, showNotice, textOf } from './dialog.tsx'
import { type Column, Directory } from './directory.tsx'
import { formatAgo, formatDate, shortName } from './format.ts'
import { Field } from './parts.tsx'
import { session } from './session.ts'
import { State } from './status.tsx'

const columns: readonly Column<AccessToken>[] = [
  {
    title: 'Name',
    cell: ({ name, id }) => (
      <>
        <bdi>{name === '' ? <i>No name</i> : shortName(name)}</bdi> <code class="quiet">{id}</code>
      </>
    ),
    compare: (a, b) => a.name.localeCompare(b.name)
  },
  {
    title: 'Role',
    cell: ({ role, names }) =>
      names === undefined ? role : `${role === 'read' ? 'reads' : 'publishes'} ${names.join(', ')}`
  },
  { title: 'Owner', cell: ({ owner }) => owner ?? '–' },
  { title: 'Created', cell: ({ createdMs }) => formatAgo(createdMs), compare: (a, b) => b.createdMs - a.createdMs },
  {
    title: 'Expires',
    cell: ({ expireAtMs: atMs }) =>
      atMs === undefined ? 'never' : atMs > Date.now() ? formatDate(atMs) : <State tone="idle">Expired</State>
  }
]

export function Tokens() {
  return (
    <Directory
      title="Tokens"
      introduction="A token gives a person or a program a role in the APIs and on this page."
      list={(signal) => client.tokens({ signal })}
      keyOf={({ id }) => id}
      textOf={({ id, name, role, owner, names = [] }) => [id, name, role, owner, ...names].join(' ')}
      columns={columns}
      actions={(token) => (
        <DialogButton aria-label={`Revoke ${shortName(token.name || token.id)}`} opens={<RevokeToken token={token} />}>
          Revoke
        </DialogButton>
      )}
    >
      <DialogButton class="primary" opens={<CreateToken />}>
        Create a token
      </DialogButton>
    </Directory>
  )
}

const roleTexts: Readonly<Record<AccessRole, string>> = {
  read: 'read: look at pins and names',
  pin: 'pin: also add and remove',
  admin: 'admin: also manage the cluster'
}

const DAY_MS = 86_400_000

export function CreateToken({ owner = '' }: { readonly owner?: string }) {
  const [role, setRole] = useState<AccessRole>('pin')
  const [created, setCreated] = useState<CreatedAccessToken | undefined>(undefined)
  const create = async (values: FormData): Promise<'stay'> => {
    const [forOwner, names, days] = [textOf(values, 'owner'), textOf(values, 'names'), textOf(values, 'days')]
    setCreated(
      await client.tokenCreate({
        name: textOf(values, 'name'),
        role,
        ...(forOwner !== '' && { owner: forOwner }),
        ...(names !== '' && { names: names.split(/[\s,]+/).filter((label) => label !== '') }),
        ...(days !== '' && { expireAtMs: Date.now() + Math.round(Number(days) * DAY_MS) })
      })
    )
    return 'stay'
  }
  const plain = { autocapitalize: 'none', spellcheck: false } as const
  if (created !== undefined)
    return (
      <Dialog title="The new token">
        <Secret text={created.token} />
      </Dialog>
    )
  return (
    <Dialog title="Create a token" action="Create" onSubmit={create}>
      <Field label="Name" hint="who or what uses it" name="name" />
      <label>
        Role
        <select value={role} onChange={({ currentTarget }) => setRole(currentTarget.value as AccessRole)}>
          {Object.entries(roleTexts).map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      </label>
      <Field label="Owner" hint="empty: the whole cluster" name="owner" defaultValue={owner} {...plain} />
      <Field label="Publishes only" hint="optional labels, such as www, docs" name="names" {...plain} />
      <Field
        label="Days until it expires"
        hint="empty: never"
        name="days"
        type="number"
        min="0"
        max="36500"
        step="any"
      />
    </Dialog>
  )
}

function Secret({ text }: { readonly text: string }) {
  const [note, setNote] = useState('')
  const copy = async (): Promise<void> => await navigator.clipboard.writeText(text)
  // Show the result inside the dialog, because a notice would be hidden behind it.
  const onClick = (): void =>
    void copy().then(
      () => setNote('Copied'),
      () => setNote('The browser does not allow this. Select the token to copy it.')
    )
  return (
    <>
      <p>Copy it now. The cluster does not store it, and cannot show it again.</p>
      <p class="secret">
        <code>{text}</code>
        <button type="button" ref={focus} onClick={onClick}>
          Copy
        </button>
      </p>
      <p class="quiet" role="status">
        {note}
      </p>
      <p class="quiet">
        It signs in at <code>{new URL('sign-in', location.href).href}</code>
      </p>
    </>
  )
}

const focus = (element: HTMLElement | null): void => element?.focus()

function RevokeToken({ token: { id, name } }: { readonly token: AccessToken }) {
  const revoke = async (): Promise<void> => {
    await client.tokenRevoke(id)
    showNotice('The token is revoked.')
  }
  return (
    <Dialog title="Revoke this token?" action="Revoke" isDangerous onSubmit={revoke}>
      <p>
        The peers refuse <strong class="name">{shortName(name || id)}</strong> from now on. Its pins stay.
      </p>
      {id === session.value?.tokenId && <p class="failure">You are signed in with this token.</p>}
    </Dialog>
  )
}
