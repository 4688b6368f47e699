/** The dialogs that change the name, the privacy or the replication factor of a pin, and keep its other options. */

import type { Pin, PinClaim } from '@quorate/client'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { Dialog, showNotice, textOf } from './dialog.tsx'
import { shortName } from './format.ts'
import { Field } from './parts.tsx'
import { changePin } from './pin-changes.ts'
import { isOperator } from './session.ts'

export type Factors = Pick<Pin, 'replicationFactorMin' | 'replicationFactorMax'>

export const copiesWanted = ({ replicationFactorMin: min, replicationFactorMax: max }: Factors): string =>
  max === -1 ? 'on every peer' : min === max ? `${max}` : `${min} to ${max}`

/** Warns if a change makes the user keep content that others kept so far. `claims` is empty for an owner. */
export function ClaimNote({ claims }: { readonly claims: readonly PinClaim[] }) {
  if (!isOperator()) return <p class="quiet">A version of a site then stays until you unpin it.</p>
  return claims.length > 0 && claims.every(({ holder }) => holder !== 'operators') ? (
    <p>
      The operators have not pinned this content themselves. After this change they have, so it stays until they unpin
      it.
    </p>
  ) : null
}

interface DialogOfPin {
  readonly pin: Pin
  readonly children: ComponentChildren
  readonly onClose?: () => void
}

export function RenamePin({ pin, children, onClose }: DialogOfPin) {
  const rename = async (values: FormData, signal: AbortSignal): Promise<void> => {
    const wanted = textOf(values, 'name')
    if (wanted === pin.name) return
    const { name } = await changePin(pin.cid, { name: wanted }, signal)
    if (name === wanted) showNotice('Renamed')
    else showNotice(`The pin is listed as ${shortName(name)}, because another claim gives it that name.`, true)
  }
  return (
    <Dialog title="Rename the pin" action="Rename" onSubmit={rename} onClose={onClose}>
      <Field label="Name" name="name" defaultValue={pin.name} />
      <p class="quiet">The copies, the expiry and the other options stay as they are.</p>
      {children}
    </Dialog>
  )
}

export function PublishPin({ pin, children, onClose }: DialogOfPin) {
  const publish = async (_: FormData, signal: AbortSignal): Promise<void> => {
    await changePin(pin.cid, { private: false }, signal)
    showNotice('Published')
  }
  return (
    <Dialog title="Publish this content?" action="Publish" isDangerous onSubmit={publish} onClose={onClose}>
      <p>Unless the whole cluster is private, anybody can then find and download everything in this pin.</p>
      <p class="failure">Copies that people have saved cannot be taken back.</p>
      {children}
    </Dialog>
  )
}

interface ChangeCopiesProps extends Omit<DialogOfPin, 'pin'> {
  readonly pin: Factors
  /** Like `onSubmit` of a dialog. `pin` only provides the initial values. */
  readonly onChange: (factors: Factors, signal: AbortSignal) => Promise<unknown>
}

export function ChangeCopies({ pin, children, onChange, onClose }: ChangeCopiesProps) {
  const [isEverywhere, setEverywhere] = useState(pin.replicationFactorMax === -1)
  const change = async (values: FormData, signal: AbortSignal): Promise<unknown> => {
    const [min, max] = isEverywhere ? [-1, -1] : [Number(textOf(values, 'min')), Number(textOf(values, 'max'))]
    if (min > max) throw new Error(`at least ${min} copies are more than at most ${max}`)
    return await onChange({ replicationFactorMin: min, replicationFactorMax: max }, signal)
  }
  const field = (label: string, name: string, value: number) => (
    <Field
      label={label}
      name={name}
      type="number"
      min="1"
      required
      disabled={isEverywhere}
      defaultValue={String(Math.max(1, value))}
    />
  )
  return (
    <Dialog title="Change the copies" action="Change" onSubmit={change} onClose={onClose}>
      <label class="choice">
        <input type="checkbox" checked={isEverywhere} onChange={() => setEverywhere(!isEverywhere)} />
        On every peer
      </label>
      <div class="fields">
        {field('At least', 'min', pin.replicationFactorMin)}
        {field('At most', 'max', pin.replicationFactorMax)}
      </div>
      {'cid' in pin && <p class="quiet">The name, the expiry and the other options stay as they are.</p>}
      {children}
    </Dialog>
  )
}
