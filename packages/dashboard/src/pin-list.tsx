/** The list of pins. It loads more pins as the user scrolls, and renders only the visible rows. */

import { pause } from '@quorate/base/pause'
import { type GlobalPinInfo, isPrivate, type Pin, routes } from '@quorate/client'
import { useEffect, useRef, useState } from 'preact/hooks'
import { messageOf } from './dialog.tsx'
import { counted, formatAgo, formatCount, shortCid } from './format.ts'
import { followCopies, hasFiles, overview } from './live.ts'
import { LiveMark, useLiveNames } from './live-names.tsx'
import { NotLoaded } from './parts.tsx'
import { changedPins } from './pin-changes.ts'
import { copiesOf, failuresOf, readPins, readStatuses, sizeGaps } from './pin-pages.ts'
import type { Selection } from './pin-selection.tsx'
import { Size, useSizes } from './pin-sizes.tsx'
import { linkTo, route } from './route.ts'
import { isOperator, may } from './session.ts'
import { State } from './status.tsx'

/** The height of a row in pixels. It must match `style.css`. */
const ROW_HEIGHT = 44
/** Number of extra rows rendered above and below the visible ones. */
const EXTRA_ROWS = 8
/** Maximum number of pins to load. In a longer list, searching is faster than scrolling. */
const MAX_ROWS = 100_000

interface Loaded {
  readonly rows: readonly Pin[]
  readonly state: 'reading' | 'some' | 'all'
}

interface ListProps {
  readonly search: string
  readonly filter: string
  readonly order: string
  /** If set, each row has a checkbox. */
  readonly selection: Selection | undefined
}

/** Shows the pins that match a search and a filter. The parent must remount it when either or the order changes. */
export function PinList({ search, filter, order, selection }: ListProps) {
  const reader = useRef<AsyncGenerator<readonly Pin[]> | undefined>(undefined)
  const [{ rows: loaded, state }, setLoaded] = useState<Loaded>({ rows: [], state: 'reading' })
  const changed = changedPins.value
  const rows =
    changed.size === 0 ? loaded : loaded.flatMap((pin) => (changed.has(pin.cid) ? (changed.get(pin.cid) ?? []) : pin))
  const [error, setError] = useState('')
  const [attempt, setAttempt] = useState(0)

  // When pins or copies change, reload the list only if it is scrolled to the top, so that rows do not move while the
  // user reads them. Otherwise mark it as outdated.
  const isAtTop = useRef(true)
  const isOld = useRef(false)

  const show = ({ value, done }: IteratorResult<readonly Pin[], void>, isFirst: boolean): void => {
    setError('')
    setLoaded((old) => {
      const all = [...(isFirst ? [] : old.rows), ...(value ?? [])]
      return { rows: all, state: done === true || all.length >= MAX_ROWS ? 'all' : 'some' }
    })
  }
  const fail = (failure: unknown): void => {
    setError(messageOf(failure))
    // The error message replaces the list, which resets the scroll position.
    isAtTop.current = true
  }
  useEffect(() => {
    const stop = followCopies(async (signal) => {
      isOld.current = !isAtTop.current
      if (isOld.current) return
      const pages = readPins({ search, filter, order }, signal)
      const changedBefore = changedPins.peek()
      const beganMs = performance.now()
      try {
        const first = await pages.next()
        // Check again, because the user may have scrolled during the request.
        isOld.current = !isAtTop.current
        if (signal.aborted || isOld.current) return
        reader.current = pages
        show(first, true)
        if (changedPins.peek() === changedBefore) changedPins.value = new Map()
        // These lists are expensive, because the peers read all sizes or all pins. Wait 20 times as long as the request
        // took before reloading them.
        if (filter === 'largest' || order !== '') await pause(20 * (performance.now() - beganMs))
      } catch (failure) {
        if (!signal.aborted) fail(failure)
      }
    })
    return () => {
      reader.current = undefined
      stop()
    }
  }, [attempt])
  const readMore = async (): Promise<void> => {
    const pages = reader.current
    try {
      const page = await pages?.next()
      if (page !== undefined && pages === reader.current) show(page, false)
    } catch (failure) {
      if (pages === reader.current) fail(failure)
    }
  }
  const onScroll = (top: number): void => {
    isAtTop.current = top === 0
    if (isAtTop.current && isOld.current) setAttempt((last) => last + 1)
  }

  if (error !== '' || state === 'reading')
    return <NotLoaded what="pins" error={error} onRetry={() => setAttempt(attempt + 1)} />
  const gaps = (filter === 'largest' ? sizeGaps.value : []).map(({ peer, peername, reason }) => (
    <p key={peer} class="count quiet" role="status">
      Pins of {peername || peer} may be missing: {reason}
    </p>
  ))
  if (!overview.value.leader)
    gaps.push(
      <p key="" class="count quiet" role="status">
        This list may be incomplete, because no majority of the servers confirms it.
      </p>
    )
  if (rows.length === 0)
    return (
      <>
        <Empty isFiltered={search !== '' || filter !== ''} />
        {gaps}
      </>
    )
  const { pins } = overview.value
  // Show the total only to operators, because other users do not receive the number of pins.
  const isWhole = isOperator() && search === '' && filter === ''
  return (
    <>
      <PinTable
        selection={selection}
        rows={rows}
        isComplete={state === 'all'}
        onScroll={onScroll}
        onNearEnd={() => void readMore()}
      />
      <p class="count quiet">
        {state === 'all' || (isWhole && rows.length >= pins)
          ? counted(rows.length, 'pin')
          : `${formatCount(rows.length)} ${isWhole ? `of ${formatCount(pins)} ` : ''}pins loaded`}
        {rows.length >= MAX_ROWS && '. Search to find others.'}
      </p>
      {gaps}
    </>
  )
}

interface TableProps extends Pick<ListProps, 'selection'> {
  readonly rows: readonly Pin[]
  readonly isComplete: boolean
  /** Called with the vertical scroll position, in pixels. */
  readonly onScroll: (top: number) => void
  /** Called when the user has scrolled close to the last loaded row, so that more rows can be loaded. */
  readonly onNearEnd: () => void
}

function PinTable({ selection, rows, isComplete, onScroll, onNearEnd }: TableProps) {
  const here = route.value
  const scroller = useRef<HTMLDivElement>(null)
  const [view, setView] = useState({ top: 0, height: 800 })
  const first = Math.max(0, Math.floor(view.top / ROW_HEIGHT) - EXTRA_ROWS)
  const visible = rows.slice(first, Math.ceil((view.top + view.height) / ROW_HEIGHT) + EXTRA_ROWS)
  const isNearEnd = !isComplete && first + visible.length + 2 * EXTRA_ROWS >= rows.length
  useEffect(() => {
    if (isNearEnd) onNearEnd()
  }, [isNearEnd, rows.length, rows.at(-1)])

  useEffect(() => {
    const element = scroller.current!
    const measure = (): void => {
      // On a narrow screen, the details of a pin hide the list. Ignore that state, so that the list keeps its scroll
      // position.
      if (element.clientHeight === 0) return
      setView({ top: element.scrollTop, height: element.clientHeight })
      onScroll(element.scrollTop)
    }
    const observer = new ResizeObserver(measure)
    observer.observe(element)
    element.addEventListener('scroll', measure, { passive: true })
    return () => {
      observer.disconnect()
      element.removeEventListener('scroll', measure)
    }
  }, [])

  const statuses = useStatuses(visible)
  const sizes = useSizes(visible)
  const liveNames = useLiveNames()
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    const row = (event.target as HTMLElement).closest('[data-row]')
    if (step === undefined || row === null) return
    event.preventDefault()
    const next = Number(row.getAttribute('data-row')) + step
    scroller.current?.querySelector<HTMLElement>(`[data-row="${next}"] a`)?.focus()
  }
  const checkbox = (pins: readonly Pin[], label: string) =>
    selection !== undefined && (
      <label class="select">
        <input
          type="checkbox"
          aria-label={label}
          checked={pins.every(({ cid }) => selection.pins.has(cid))}
          onChange={({ currentTarget }) => selection.set(pins, currentTarget.checked)}
        />
      </label>
    )
  return (
    <div ref={scroller} class="scroller">
      <table aria-label="Pins" aria-rowcount={isComplete ? rows.length + 1 : -1}>
        <thead>
          <tr>
            <th scope="col">
              <div class="marked">
                {checkbox(rows, 'Select all loaded pins')}
                Name
              </div>
            </th>
            <th scope="col">CID</th>
            <th scope="col">Copies</th>
            <th scope="col">Added</th>
            <th scope="col" class="size">
              Size
            </th>
          </tr>
        </thead>
        <Space rows={first} />
        <tbody onKeyDown={onKeyDown}>
          {visible.map((row, at) => (
            <tr
              key={row.cid}
              class={row.cid === here.cid ? 'current' : ''}
              data-row={first + at}
              aria-rowindex={first + at + 2}
            >
              <td class="name">
                <div class="marked">
                  {checkbox([row], `Select ${row.name || row.cid}`)}
                  <a href={linkTo({ ...here, cid: row.cid })}>{row.name === '' ? <i>No name</i> : row.name}</a>
                  {isPrivate(row) && <b class="badge">Private</b>}
                  <LiveMark labels={liveNames.get(row.cid)} />
                </div>
              </td>
              <td>
                <code title={row.cid}>{shortCid(row.cid)}</code>
              </td>
              <td>
                <Copies pin={statuses.get(row.cid)} />
              </td>
              <td class="quiet">{formatAgo(row.timestampMs)}</td>
              <td class="size">
                <Size sized={sizes.get(row.cid)} />
              </td>
            </tr>
          ))}
        </tbody>
        <Space rows={rows.length - first - visible.length} />
      </table>
    </div>
  )
}

/** An empty spacer with the height of the rows that are not rendered. */
const Space = ({ rows }: { readonly rows: number }) =>
  rows > 0 ? (
    <tbody aria-hidden="true">
      <tr>
        <td style={{ height: `${rows * ROW_HEIGHT}px` }} />
      </tr>
    </tbody>
  ) : null

function Empty({ isFiltered }: { readonly isFiltered: boolean }) {
  return (
    <div class={isFiltered ? 'empty' : 'empty target'}>
      <h2>{isFiltered ? 'No pin matches' : 'No pins yet'}</h2>
      {isFiltered ? (
        <p>Change the search or the filter to see others.</p>
      ) : (
        may(routes.add) && <p>Drop files or folders here, or pin a CID. The peers then keep copies.</p>
      )}
      {hasFiles.value && <a href={linkTo({ page: 'files' })}>Show my files</a>}
    </div>
  )
}

function Copies({ pin }: { readonly pin: GlobalPinInfo | undefined }) {
  if (pin === undefined) return <span class="quiet">…</span>
  const copies = copiesOf(pin)
  const pinned = copies.filter(({ status }) => status === 'pinned').length
  const isSharded = Object.values(pin.peerMap).some(({ status }) => status === 'sharded')
  if (isSharded) return <State tone="idle">Sharded</State>
  if (copies.length === 0) return <State tone="idle">None</State>
  if (pinned === copies.length) return <State tone="good">{`${pinned} of ${copies.length}`}</State>
  if (failuresOf(pin).length > 0) return <State tone="warning">{`${pinned} of ${copies.length}, failed`}</State>
  const isUnknown = copies.some(({ status }) => status === 'cluster_error')
  return <State tone={isUnknown ? 'warning' : 'busy'}>{`${pinned} of ${copies.length}`}</State>
}

/** Loads the status of the copies of the given pins, and keeps it up to date. */
function useStatuses(rows: readonly Pin[]): ReadonlyMap<string, GlobalPinInfo> {
  const [statuses, setStatuses] = useState<ReadonlyMap<string, GlobalPinInfo>>(new Map())
  const key = rows.map(({ cid }) => cid).join()
  useEffect(() => {
    if (key === '') return
    const cids = key.split(',')
    const read = async (signal: AbortSignal): Promise<void> => {
      // Wait briefly, so that no request is sent for rows that the user only scrolls past.
      await pause(80)
      if (signal.aborted) return
      // If the request fails, rows without a status keep their placeholder. It is retried at the next change of copies.
      const found = await readStatuses(cids, signal).catch(() => undefined)
      if (found !== undefined) setStatuses((known) => new Map([...known, ...found]))
    }
    return followCopies(read)
  }, [key])
  return statuses
}
