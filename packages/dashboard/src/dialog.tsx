/** Modal dialogs, and notices that tell the user the result of an action. */

import { signal } from '@preact/signals'
import { escapeBidi } from '@quorate/base/escape-bidi'
import type { ButtonHTMLAttributes, ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { refresh } from './live.ts'
import { Failure } from './parts.tsx'

interface Notice {
  readonly text: string
  readonly isError: boolean
  readonly undo: (() => void) | undefined
}

const notice = signal<Notice | undefined>(undefined)
let hiding: ReturnType<typeof setTimeout> | undefined

/** Shows a notice to the user, replacing any previous notice. */
export function showNotice(text: string, isError = false, undo?: () => void): void {
  notice.value = { text, isError, undo }
  clearTimeout(hiding)
  // An error or an offer to undo stays visible until the user closes it.
  if (!isError && undo === undefined) hiding = setTimeout(() => (notice.value = undefined), 5_000)
}

export const messageOf = (error: unknown): string => escapeBidi(error instanceof Error ? error.message : String(error))
export const showError = (error: unknown): void => showNotice(messageOf(error), true)

/**
 * Wraps a function that loads data, so that its error message is passed to `setError`. After a successful load,
 * `setError` receives an empty string.
 */
export const reporting =
  (setError: (text: string) => void, read: (signal: AbortSignal) => Promise<void>) =>
  (signal: AbortSignal): Promise<void> =>
    read(signal).then(
      () => setError(''),
      (failure) => void (signal.aborted || setError(messageOf(failure)))
    )

export function Notices() {
  const current = notice.value
  const undoButton = useRef<HTMLButtonElement>(null)
  // The focus was on what has just been deleted.
  useEffect(() => undoButton.current?.focus(), [current])
  const undo = (): void => {
    showNotice('Restoring…')
    current?.undo?.()
  }
  return (
    <div class="notices" role="status">
      {current !== undefined && (
        <p class={current.isError ? 'notice error' : 'notice'}>
          <span>{current.text}</span>
          {current.undo && (
            <button ref={undoButton} type="button" onClick={undo}>
              Undo
            </button>
          )}
          <button type="button" onClick={() => (notice.value = undefined)}>
            Close
          </button>
        </p>
      )}
    </div>
  )
}

export const textOf = (values: FormData, field: string): string => String(values.get(field) ?? '').trim()

const openDialog = signal<ComponentChildren>(undefined)

export function showDialog(dialog: ComponentChildren): void {
  openDialog.value = dialog
}

export const closeDialog = (): void => showDialog(undefined)

/** The place on a page where `showDialog` shows its dialog. Leaving the page closes the dialog. */
export function DialogOutlet() {
  useLayoutEffect(() => closeDialog, [])
  return <>{openDialog.value}</>
}

export const DialogButton = ({ opens, ...button }: ButtonHTMLAttributes & { readonly opens: ComponentChildren }) => (
  <button type="button" onClick={() => showDialog(opens)} {...(button as object)} />
)

export interface DialogProps {
  readonly title: string
  readonly children: ComponentChildren
  /** The label of the button that runs `onSubmit`. If it is omitted, the dialog has only a Close button. */
  readonly action?: string
  readonly isDangerous?: boolean
  /** Set if the dialog shows a result, so that there is nothing to cancel. */
  readonly isDone?: boolean
  /**
   * Called when the user submits the dialog. The dialog closes when the promise resolves, unless the result is
   * `'stay'`. An error is shown inside the dialog. The signal aborts when the dialog closes.
   */
  readonly onSubmit?: (values: FormData, signal: AbortSignal) => Promise<unknown>
  /** By default, this removes the dialog that was passed to `showDialog`. */
  readonly onClose?: (() => void) | undefined
}

export function Dialog({ title, children, action, isDangerous = false, isDone, onSubmit, onClose }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null)
  const [error, setError] = useState('')
  const [isBusy, setBusy] = useState(false)
  const [closing] = useState(() => new AbortController())
  useEffect(() => {
    dialog.current?.showModal()
    return () => closing.abort()
  }, [])
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault()
    setError('')
    setBusy(true)
    try {
      const result = await onSubmit?.(new FormData(event.currentTarget as HTMLFormElement), closing.signal)
      refresh()
      if (result !== 'stay') dialog.current?.close()
    } catch (failure) {
      setError(messageOf(failure))
    } finally {
      setBusy(false)
    }
  }
  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={onClose ?? closeDialog}>
      <form onSubmit={(event) => void submit(event as unknown as SubmitEvent)}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        <Failure error={error} />
        <div class="actions">
          <button type="button" onClick={() => dialog.current?.close()}>
            {action === undefined || isDone ? 'Close' : 'Cancel'}
          </button>
          {action !== undefined && (
            <button type="submit" class={isDangerous ? 'danger' : 'primary'} disabled={isBusy}>
              {isBusy ? 'One moment…' : action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  )
}

/** How long a download's object URL stays valid. The browser may read it well after `click()` has returned. */
const DOWNLOAD_MS = 60_000

export function saveFile(name: string, content: BlobPart): void {
  const link = document.createElement('a')
  // Force a generic MIME type. With its original type, user content could run as a page in the dashboard's origin.
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), DOWNLOAD_MS)
}

/** Copies text to the clipboard, and shows a notice that it was copied. */
export async function copyText(text: string, what: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text)
    showNotice(`${what} copied`)
  } catch {
    // Browsers allow clipboard access only over HTTPS or on localhost. Show the text instead, so that the user can copy
    // it by hand.
    showNotice(text, true)
  }
}
