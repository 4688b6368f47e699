/** The bar that removes the selected pins or changes their copies, and reports the pins for which that failed. */

import type { Pin } from '@quorate/client'
import { useState } from 'preact/hooks'
import { Dialog, messageOf, showNotice } from './dialog.tsx'
import { counted, formatCount, shortCid, shortName } from './format.ts'
import { changePin, removePin } from './pin-changes.ts'
import { ChangeCopies, ClaimNote, copiesWanted, type Factors } from './pin-dialogs.tsx'
import { isOperator } from './session.ts'

export interface Selection {
  /** The selected pins by CID. */
  readonly pins: ReadonlyMap<string, Pin>
  readonly set: (pins: readonly Pin[], isSelected: boolean) => void
}

/** A browser opens six connections to a peer, and the page needs some of them for its updates. */
const AT_ONCE = 3
const MAX_SHOWN = 20

const labelOf = ({ name, cid }: Pin): string => shortName(name) || shortCid(cid)

export function SelectionBar({ selection }: { readonly selection: Selection }) {
  // The dialog keeps the pins with which it was opened, minus those that are done, so it can be submitted again.
  const [open, setOpen] = useState<{ readonly dialog: 'unpin' | 'copies'; readonly pins: readonly Pin[] }>()
  const [progress, setProgress] = useState('')
  const [failures, setFailures] = useState<ReadonlyMap<Pin, string>>(new Map())
  const pins = open?.pins ?? []

  /** Acts on each pin, even if some fail. Closing the dialog stops it. Pins that are not done stay selected. */
  const run = async (verb: string, signal: AbortSignal, act: (pin: Pin) => Promise<void>): Promise<unknown> => {
    const done: Pin[] = []
    const failed = new Map<Pin, string>()
    const waiting = pins.values()
    setFailures(new Map())
    const work = async (): Promise<void> => {
      for (const pin of waiting) {
        if (signal.aborted) return
        await act(pin).then(
          () => done.push(pin),
          (error: unknown) => failed.set(pin, messageOf(error))
        )
        setProgress(`${formatCount(done.length)} of ${counted(pins.length, 'pin')} ${verb}.`)
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, work))
    selection.set(done, false)
    if (signal.aborted) return showNotice(`Stopped after at least ${counted(done.length, 'pin')}.`)
    if (failed.size === 0) return showNotice(`${counted(done.length, 'pin')} ${verb}.`)
    setFailures(failed)
    setOpen((now) => now && { ...now, pins: [...failed.keys()] })
    return 'stay'
  }
  const changeCopies = (factors: Factors, signal: AbortSignal) =>
    run('changed', signal, async ({ cid }) => {
      const result = copiesWanted(await changePin(cid, factors, signal))
      if (result !== copiesWanted(factors)) throw new Error(`another claim or a limit sets its copies: ${result}`)
    })
  const unpin = (_: FormData, signal: AbortSignal) => run('unpinned', signal, ({ cid }) => removePin(cid, signal))
  const show = (dialog: 'unpin' | 'copies'): void => {
    setProgress('')
    setFailures(new Map())
    setOpen({ dialog, pins: [...selection.pins.values()] })
  }
  const report = (
    <>
      <p role="status">
        {progress || `${counted(pins.length, 'pin')} selected:`}
        {failures.size > 0 && ` ${formatCount(failures.size)} failed:`}
      </p>
      <ul class="chosen">
        {pins.slice(0, MAX_SHOWN).map((pin) => (
          <li key={pin.cid}>
            <strong class="name">{labelOf(pin)}</strong>
            {failures.has(pin) && <span class="failure">{failures.get(pin)}</span>}
          </li>
        ))}
        {pins.length > MAX_SHOWN && <li>and {formatCount(pins.length - MAX_SHOWN)} more</li>}
      </ul>
    </>
  )
  const { size } = selection.pins
  const onClose = (): void => setOpen(undefined)
  return (
    <section class="actions selection" aria-label="Selection">
      <span role="status">{formatCount(size)} selected</span>
      <button type="button" disabled={size === 0} onClick={() => show('copies')}>
        Change copies
      </button>
      <button type="button" class="danger" disabled={size === 0} onClick={() => show('unpin')}>
        Unpin
      </button>
      {open?.dialog === 'copies' && (
        <ChangeCopies pin={pins[0]!} onChange={changeCopies} onClose={onClose}>
          <ClaimNote claims={[]} />
          {isOperator() && <p class="quiet">Content of owners then also stays until the operators unpin it.</p>}
          {report}
        </ChangeCopies>
      )}
      {open?.dialog === 'unpin' && (
        <Dialog title="Unpin the selected pins?" action="Unpin" isDangerous onSubmit={unpin} onClose={onClose}>
          <p>
            The pins go to the trash. Unless the cluster keeps removed content, the peers delete their copies with the
            next garbage collection.
          </p>
          {report}
        </Dialog>
      )}
    </section>
  )
}
