/** Searches a folder of the tree for a name, and shows the matches as they arrive. */

import { pauseOrThrow } from '@quorate/base/pause'
import { describeCutOff, type FindStep, type FoundFile } from '@quorate/client'
import { useRef, useState } from 'preact/hooks'
import { client } from '../api.ts'
import { messageOf } from '../dialog.tsx'
import { sizeOf } from '../entry-table.tsx'
import { counted, formatCount, shortName } from '../format.ts'
import { changes } from '../live.ts'
import { Failure } from '../parts.tsx'
import { linkTo } from '../route.ts'
import { useRead } from '../use-read.ts'
import { parentOf } from './tree.ts'

/** The search begins when the user has stopped typing for this long. */
const TYPING_MS = 300
const MAX_MATCHES = 2000

interface FoundProps {
  readonly folder: string
  readonly text: string
  /** Set if the page shows the folder's own matches already. */
  readonly isOnlyBelow: boolean
}

interface Progress {
  readonly matches: readonly FoundFile[]
  readonly searched: number
  readonly skipped?: FindStep['skipped']
  readonly end?: 'done' | 'early'
  readonly error?: string
}

/** A name that is not UTF-8 arrives with replacement characters, so its path would lead nowhere. */
const linkToMatch = ({ path, cid }: FoundFile): string =>
  linkTo(path.includes('\ufffd') ? { page: 'files', path: `/ipfs/${cid}`, filter: 'cid' } : { page: 'files', path })

/** The parent must remount this component when the folder or the text changes. */
export function FoundFiles({ folder, text, isOnlyBelow }: FoundProps) {
  const [{ matches, searched, skipped, end, error = '' }, setProgress] = useState<Progress>({
    matches: [],
    searched: 0
  })
  const stopping = useRef(new AbortController())
  const search = async (left: AbortSignal): Promise<void> => {
    stopping.current = new AbortController()
    const signal = AbortSignal.any([left, stopping.current.signal])
    let now: Progress = { matches: [], searched: 0 }
    try {
      await pauseOrThrow(TYPING_MS, signal)
      for await (const step of client.files.find(folder || '/', text, { limit: MAX_MATCHES, signal })) {
        const { match, cutOff } = step
        const isShown = match !== undefined && !(isOnlyBelow && parentOf(match.path) === folder)
        now = {
          matches: isShown ? [...now.matches, match] : now.matches,
          searched: step.searched,
          skipped: now.skipped ?? step.skipped,
          ...(cutOff && { error: `${describeCutOff(cutOff)}.` })
        }
        setProgress(now)
      }
      setProgress({ ...now, end: now.error === undefined ? 'done' : 'early' })
    } catch (failure) {
      if (!left.aborted)
        setProgress({ ...now, end: 'early', error: signal.aborted ? 'The search was stopped.' : messageOf(failure) })
    }
  }
  useRead(search, [changes.value])
  const count = `${counted(matches.length, 'result')} in ${isOnlyBelow ? 'subfolders' : 'this folder and its subfolders'}`
  return (
    <section class="found" aria-label="Search results">
      <div class="actions">
        <p role="status">
          {end === undefined
            ? `Searching… ${searched > 0 ? `${formatCount(searched)} names compared` : ''}`
            : count + (end === 'early' ? ' so far' : '')}
        </p>
        {end === undefined && (
          <button type="button" onClick={() => stopping.current.abort()}>
            Stop
          </button>
        )}
      </div>
      <Failure error={error} />
      {skipped && (
        <Failure error={`Some entries were skipped, such as ${shortName(skipped.path)}: ${shortName(skipped.error)}`} />
      )}
      <ul>
        {matches.map((match) => (
          <li key={match.path + match.cid} class={`entry is-${match.type}`}>
            <a href={linkToMatch(match)}>{shortName(match.name)}</a>
            <small>
              {sizeOf(match)} in{' '}
              <a href={linkTo({ page: 'files', path: parentOf(match.path) })}>
                {shortName(`Files${parentOf(match.path)}`)}
              </a>
            </small>
          </li>
        ))}
      </ul>
    </section>
  )
}
