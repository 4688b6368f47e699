/** The buttons and arrow keys that lead from a picture to the next and previous one in its folder. */

import { type ContentListing, type ListOptions, listingLimits } from '@quorate/client'
import { useLayoutEffect } from 'preact/hooks'
import { client } from './api.ts'
import { compareNames } from './entry-table.tsx'
import { formatCount } from './format.ts'
import { useLoaded } from './use-read.ts'

/** The pictures are sorted by name, so their whole folder must be read. This limits that work. */
const MAX_ENTRIES = 20_000

export const isPicture = (name: string): boolean => /\.(?:a?png|jpe?g|jfif|gif|webp|avif|bmp|ico|svg)$/i.test(name)

interface StepsProps {
  /** The name of the open picture. */
  readonly name: string
  /** Lists the first page of its folder. */
  readonly list: (options: ListOptions) => Promise<ContentListing>
  /** A value that changes when the folder does. */
  readonly version: unknown
  readonly canOpen: (name: string) => boolean
  readonly linkTo: (name: string) => string
}

async function readPictures({ list, canOpen }: StepsProps, signal: AbortSignal) {
  const options = { limit: listingLimits.max, signal }
  const names: string[] = []
  let count = 0
  for (
    let page = await list(options);
    ;
    page = await client.content.list(page.path, { ...options, after: page.next })
  ) {
    for (const { name, type } of page.entries) if (type === 'file' && isPicture(name) && canOpen(name)) names.push(name)
    count += page.entries.length
    if (page.next === undefined || count >= MAX_ENTRIES)
      return { names: names.sort(compareNames), isComplete: page.next === undefined }
  }
}

/** The parent must remount this component when the folder changes. */
export function PictureSteps(props: StepsProps) {
  const [{ names = [], isComplete = true } = {}, error] = useLoaded(
    (signal) => readPictures(props, signal),
    [props.version]
  )
  const at = names.indexOf(props.name)
  const neighbour = (by: number): string | undefined => (at < 0 ? undefined : names[at + by])
  const step = (by: number): void => {
    const name = neighbour(by)
    // The pictures share one entry of the browser's history, so that Back returns to the folder.
    if (name !== undefined) location.replace(props.linkTo(name))
  }
  useLayoutEffect(() => {
    const onKey = ({ key, altKey, ctrlKey, metaKey, shiftKey }: KeyboardEvent): void => {
      if (altKey || ctrlKey || metaKey || shiftKey || document.querySelector('dialog[open], input:focus')) return
      if (key === 'ArrowLeft' || key === 'ArrowRight') step(key === 'ArrowLeft' ? -1 : 1)
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  })
  const button = (label: string, by: number) => (
    <button type="button" disabled={neighbour(by) === undefined} onClick={() => step(by)}>
      {label}
    </button>
  )
  return (
    <nav class="actions steps" aria-label="Pictures">
      {button('Previous', -1)}
      {button('Next', 1)}
      <p class="quiet" role="status">
        {error}
        {at >= 0 && `Picture ${formatCount(at + 1)} of ${formatCount(names.length)} `}
        {!isComplete && `(only the first ${formatCount(MAX_ENTRIES)} entries were read)`}
      </p>
    </nav>
  )
}
