/**
 * Status indicators. Each state has a label and a distinct shape, so that it can be recognised without relying on
 * colour.
 */

import type { TrackerStatus } from '@quorate/client'

export type Tone = 'good' | 'busy' | 'idle' | 'warning' | 'bad'

const shapes: Readonly<Record<Tone, string>> = {
  good: 'M8 1.5a6.5 6.5 0 1 1 0 13 6.5 6.5 0 0 1 0-13ZM5 8.2l2.1 2.1L11.2 6',
  busy: 'M8 1.5a6.5 6.5 0 1 1-6.5 6.5M8 4.5V8l2.5 1.5',
  idle: 'M8 1.5a6.5 6.5 0 1 1 0 13 6.5 6.5 0 0 1 0-13ZM5 8h6',
  warning: 'M8 2 14.8 14H1.2ZM8 6.5v3.7M8 11.8v.4',
  bad: 'M5.2 1.5h5.6l3.7 3.7v5.6l-3.7 3.7H5.2l-3.7-3.7V5.2ZM5.6 5.6l4.8 4.8M10.4 5.6l-4.8 4.8'
}

export function Mark({ tone }: { readonly tone: Tone }) {
  return (
    <svg class={`mark ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={shapes[tone]} />
    </svg>
  )
}

export interface StateProps {
  readonly tone: Tone
  readonly children: string
  /** Additional details, shown as a tooltip. */
  readonly title?: string
}

export function State({ tone, children, title }: StateProps) {
  return (
    <span class="state" title={title}>
      <Mark tone={tone} />
      {children}
    </span>
  )
}

const copyStates: Readonly<Record<TrackerStatus, readonly [Tone, string]>> = {
  pinned: ['good', 'Pinned'],
  pinning: ['busy', 'Pinning'],
  pin_queued: ['idle', 'Queued'],
  pin_error: ['warning', 'Failed'],
  unexpectedly_unpinned: ['warning', 'Lost'],
  cluster_error: ['warning', 'No answer'],
  unpinning: ['busy', 'Unpinning'],
  unpin_queued: ['idle', 'To be unpinned'],
  unpin_error: ['warning', 'Not unpinned'],
  unpinned: ['idle', 'Unpinned'],
  remote: ['idle', 'On other peers'],
  sharded: ['idle', 'Sharded'],
  undefined: ['idle', 'Unknown']
}

export function CopyState({ status, error }: { readonly status: TrackerStatus; readonly error: string }) {
  const [tone, word] =
    status === 'pinning' && error !== '' ? (['warning', 'Trying again'] as const) : copyStates[status]
  return <State tone={tone}>{word}</State>
}
