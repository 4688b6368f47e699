/** The page on which an admin manages the owners and their limits. */

import type { Owner, OwnerLimits } from '@quorate/client'
import type { ComponentType } from 'preact'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, DialogButton, showNotice, textOf } from './dialog.tsx'
import { type Column, Directory } from './directory.tsx'
import { formatCount } from './format.ts'
import { Field } from './parts.tsx'
import { CreateToken } from './tokens.tsx'
import { Share, Storage } from './usage.tsx'
import { useRead } from './use-read.ts'

const columns: readonly Column<Owner>[] = [
  { title: 'Name', cell: ({ name }) => name, compare: (a, b) => (a.name < b.name ? -1 : 1) },
  {
    title: 'Storage',
    cell: (owner) => <Storage {...owner} />,
    compare: (a, b) => b.bytes - a.bytes
  },
  {
    title: 'Pins',
    cell: ({ pins, maxPins }) => <Share used={pins} limit={maxPins} format={formatCount} />,
    compare: (a, b) => b.pins - a.pins
  },
  { title: 'Copies', cell: ({ maxCopies }) => (maxCopies === 0 ? 'no limit' : `at most ${maxCopies}`) }
]

const actions: readonly (readonly [string, ComponentType<Owner>])[] = [
  ['New token', ({ name }) => <CreateToken owner={name} />],
  ['Limits', ChangeLimits],
  ['Remove', RemoveOwner]
]

export function Owners() {
  const [openApis, setOpenApis] = useState('')
  useRead(async (signal) => setOpenApis((await client.agent({ signal })).anonymousApis?.join(', ') ?? ''), [])
  return (
    <Directory
      title="Owners"
      introduction="An owner is a person or a program that sees only its own pins and names, and has limits."
      warning={
        openApis &&
        `This peer accepts requests without a token in ${openApis}, so an owner can bypass its limits there or see the content of others. Remove "anonymous_role" from these sections, and restart the peer.`
      }
      list={(signal) => client.owners({ signal })}
      keyOf={({ name }) => name}
      textOf={({ name }) => name}
      columns={columns}
      actions={(owner) =>
        actions.map(([verb, Action]) => (
          <DialogButton key={verb} aria-label={`${verb}: ${owner.name}`} opens={<Action {...owner} />}>
            {verb}
          </DialogButton>
        ))
      }
    >
      <DialogButton class="primary" opens={<CreateOwner />}>
        Create an owner
      </DialogButton>
    </Directory>
  )
}

const units = Object.entries({ kB: 1e3, MB: 1e6, GB: 1e9, TB: 1e12 })

function LimitFields({ quotaBytes = 0, maxPins = 0, maxCopies = 0 }: Partial<OwnerLimits>) {
  const unit = quotaBytes === 0 ? 1e9 : (units.findLast(([, bytes]) => bytes <= quotaBytes)?.[1] ?? 1e3)
  const [chosen, setChosen] = useState(unit)
  const field = (label: string, name: string, value: number, step = '1') => (
    <Field
      label={label}
      name={name}
      type="number"
      min="0"
      step={step}
      placeholder="no limit"
      defaultValue={String(value || '')}
    />
  )
  return (
    <>
      <div class="fields">
        {field('Quota', 'quota', quotaBytes / unit, 'any')}
        <label>
          Unit
          <select name="unit" value={chosen} onChange={({ currentTarget }) => setChosen(Number(currentTarget.value))}>
            {units.map(([name, bytes]) => (
              <option key={name} value={bytes}>
                {name}
              </option>
            ))}
          </select>
        </label>
      </div>
      <div class="fields">
        {field('Most pins', 'pins', maxPins)}
        {field('Most copies of a pin', 'copies', maxCopies)}
      </div>
    </>
  )
}

function limitsOf(values: FormData): OwnerLimits {
  const numberOf = (field: string): number => Number(textOf(values, field))
  const bytes = numberOf('quota') * numberOf('unit')
  // Do not round a tiny quota down to 0, because 0 means no limit.
  const quotaBytes = bytes > 0 ? Math.max(1, Math.round(bytes)) : 0
  return { quotaBytes, maxPins: numberOf('pins'), maxCopies: numberOf('copies') }
}

function CreateOwner() {
  const create = async (values: FormData): Promise<void> => {
    const { name } = await client.ownerCreate(textOf(values, 'name'), limitsOf(values))
    showNotice(`${name} created. It needs a token to sign in.`)
  }
  return (
    <Dialog title="Create an owner" action="Create" onSubmit={create}>
      <Field label="Name" name="name" required autocapitalize="none" spellcheck={false} placeholder="blog" />
      <LimitFields />
    </Dialog>
  )
}

function ChangeLimits(owner: Owner) {
  const change = async (values: FormData): Promise<void> => {
    // Send only the limits that were edited, because another admin may have changed the others in the meantime.
    const changed = Object.entries(limitsOf(values)).filter(([key, value]) => value !== owner[key as keyof OwnerLimits])
    if (changed.length === 0) return
    await client.ownerSet(owner.name, Object.fromEntries(changed))
    showNotice(`The limits of ${owner.name} are changed.`)
  }
  return (
    <Dialog title={`Limits of ${owner.name}`} action="Change" onSubmit={change}>
      <LimitFields {...owner} />
      <p class="quiet">A lower limit deletes nothing.</p>
    </Dialog>
  )
}

function RemoveOwner({ name }: Owner) {
  const remove = async (values: FormData): Promise<void> => {
    await client.ownerRemove(name, { purgeTrash: values.has('purge-trash') })
    showNotice(`${name} removed`)
  }
  return (
    <Dialog title={`Remove ${name}?`} action="Remove" isDangerous onSubmit={remove}>
      <p>This revokes its tokens. The cluster refuses it while the owner has content or names.</p>
      <label class="choice">
        <input type="checkbox" name="purge-trash" />
        Also delete the content that its trash keeps, and its uploads without a pin
      </label>
    </Dialog>
  )
}
